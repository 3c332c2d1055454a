"""Local users with a second factor. The codes come from an independent implementation of TOTP."""

import base64
import re
import time

import requests
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP
from fleet import PASSWORD, USER
from playwright.sync_api import expect
from processes import TIMEOUT_SECONDS

STEP_SECONDS = 30


def code_of(key, steps_ahead=0):
    return TOTP(base64.b32decode(key), 6, SHA1(), STEP_SECONDS).generate(time.time() + steps_ahead * STEP_SECONDS).decode()


def submit(console, button, **fields):
    for name, value in fields.items():
        console.page.locator(f"[name={name}]").fill(value)
    console.navigate(console.page.get_by_role("button", name=button, exact=True))


def test_required_factor_is_set_up_and_each_code_works_once(fleet, open_console):
    console = open_console(fleet)
    console.menu("Sign-in")
    console.open_dialog("Edit")
    console.fill({"Require a second factor": True})
    console.allow_errors("status of 401")
    console.apply()

    first = console = open_console(fleet, user=None)
    console.goto("/sign-in")
    submit(console, "Sign in", user=USER, password=PASSWORD)
    expect(console.heading).to_have_text("Set up a second factor")
    assert console.accessibility_findings() == []
    key = console.main.locator(".copyable code").inner_text()
    submit(console, "Set up and sign in", new_code=code_of(key, 5))
    expect(console.main).to_contain_text("The code does not match the key")
    expect(console.main.locator("[name=password], [name=code]")).to_have_count(0)
    assert PASSWORD not in console.page.content()
    submit(console, "Set up and sign in", new_code=code_of(key))
    assert [cookie["name"] for cookie in console.context.cookies()] == ["__Host-bursar"]
    recovery_codes = console.main.locator(".copyable code").inner_text().split()
    assert len(recovery_codes) == 10 and console.accessibility_findings() == []
    console.follow("Continue")
    expect(console.page.locator("#account-button")).to_have_text(USER)

    def sign_in(node, code):
        body = {"user": USER, "password": PASSWORD, "code": code}
        return requests.post(f"{node.url}/api/v1/session", json=body, timeout=TIMEOUT_SECONDS).json().get("detail", "signed in")

    one, other, third = fleet.nodes
    code = code_of(key, 1)
    assert "a code is required" in sign_in(one, None)
    assert sign_in(one, f"{code[:3]} {code[3:]}") == "signed in"
    assert [sign_in(node, code) for node in (one, other)] == ["The code was used before."] * 2
    assert sign_in(other, recovery_codes[0].upper()) == "signed in"
    assert sign_in(third, recovery_codes[0]) == "The code is wrong."
    assert [event["data"]["fault"] for event in fleet.events("user.code_refused")] == ["reused", "reused", "wrong"]
    assert key not in str(fleet.events()) and "sealed_key" not in str(fleet.events())

    console = open_console(fleet, user=None)
    console.goto("/sign-in")
    submit(console, "Sign in", user=USER, password=PASSWORD)
    console.context.clear_cookies()
    submit(console, "Sign in", code=recovery_codes[1])
    expect(console.main).to_contain_text("Enter the password again")
    submit(console, "Sign in", password=PASSWORD)
    expect(console.heading).to_have_text("Enter your code")
    assert console.accessibility_findings() == []
    submit(console, "Sign in", code=recovery_codes[1])
    console.goto(f"/settings/users/{fleet.items('users', filter=f'name={USER}')[0]['id']}")
    expect(console.main).to_contain_text("unused recovery codes: 8")
    # The removal ends the user's sessions, which their event streams may notice before the test ends.
    for signed_in in (first, console):
        signed_in.allow_errors("status of 401")
    console.open_dialog("Remove second factor")
    console.apply()
    assert "has none yet" in sign_in(one, None)


def test_command_line_sets_up_a_factor_despite_a_wrong_code(empty_cluster):
    fleet, login = empty_cluster, ["login", "--user", USER, "--password-file", "-"]

    with fleet.start_cli(*login, "--new-second-factor", token=False) as command:
        print(PASSWORD, file=command.stdin, flush=True)
        key = command.stderr.readline().split()[-1]
        print(code_of(key, 5), code_of(key), sep="\n", file=command.stdin, flush=True)
        assert len(re.findall(r"^  \w{4}(?:-\w{4}){3}$", command.stderr.read(), re.MULTILINE)) == 10
    assert command.returncode == 0

    refused = fleet.cli(*login, input=PASSWORD, token=False, check=False)
    assert refused.returncode != 0 and "Set --code" in refused.stderr
    assert "logged in as" in fleet.cli(*login, "--code", code_of(key, 1), input=PASSWORD, token=False).stdout
