"""Scoped rights, the end of a session, and forms that the console refuses."""

import pathlib
import re
import subprocess

import pytest
import requests
from console import CONNECTION_ERRORS
from contents import DUBLIN, FRANKFURT, HELP_DESK, SITE_OPERATOR, add_store_point
from fleet import PASSWORD, USER
from playwright.sync_api import expect
from processes import TIMEOUT_SECONDS

FORM_BYTES_MAX = 1 << 20


@pytest.fixture
def two_sites(empty_cluster):
    """Dublin and Frankfurt, each with a destination that is named after it."""
    for name in ("Dublin", "Frankfurt"):
        empty_cluster.post("destinations", name=f"{name} archive", site=empty_cluster.post("sites", name=name)["id"])
    return empty_cluster


@pytest.mark.slow
def test_site_operator_sees_and_changes_only_that_site(two_sites, open_console):
    fleet = two_sites
    for id, name in {DUBLIN: "Dublin", FRANKFURT: "Frankfurt"}.items():
        fleet.cli("server", "add", fleet.start_server(f"{name}-1"), "--destination", id, "--wait")
        fleet.wait_for_state(f"servers/{id}", "online")
        add_store_point(fleet, id, f"{name} disk")
    fleet.add_user("bob", SITE_OPERATOR, site=DUBLIN)
    console = open_console(fleet, user="bob")

    for page in ("Overview", "Map"):
        console.menu(page)
        assert "Dublin archive" in console.main.inner_text() and "Frankfurt" not in console.main.inner_text(), page
    for page in ("Destinations", "Servers", "Store points", "Sites", "History"):
        console.menu(page)
        export = console.context.request.get(console.origin + console.main.get_by_text("Export CSV").get_attribute("href"))
        for text in (console.main.inner_text(), export.text()):
            assert "Dublin" in text and "Frankfurt" not in text, page
    console.page.get_by_role("searchbox", name="Search", exact=True).fill("archive")
    console.page.keyboard.press("Enter")
    expect(console.main.locator("#results a")).to_have_text(["Dublin archive"])

    console.menu("Devices")
    expect(console.heading).to_have_text("Report")
    console.menu("Access")
    assert "Users and roles" not in console.main.inner_text()
    for page in ("Destinations", "Sites"):
        console.menu(page)
        expect(console.main.locator(".actions > *")).to_have_count(0)
    console.goto(f"/storage/destinations/{DUBLIN}")
    console.open_dialog("Edit")
    console.fill({"Description": "Second floor"})
    console.apply()
    assert fleet.get(f"destinations/{DUBLIN}")["description"] == "Second floor"

    # An object outside the scope looks like one that does not exist.
    for path in (f"/storage/destinations/{FRANKFURT}", f"/actions/edit-destination?id={FRANKFURT}"):
        response = console.fetch(path)
        assert response.status == 404 and "Frankfurt" not in response.text(), path
    response = console.fetch("/settings/users")
    assert response.status == 403 and "This needs the permission" in response.text()


def test_change_at_a_read_only_site_is_refused_with_the_reason(two_sites, open_console):
    grants = [{"role": SITE_OPERATOR, "site": DUBLIN}, {"role": HELP_DESK, "site": FRANKFURT}]
    two_sites.post("users", name="bob", password=PASSWORD, grants=grants)
    console = open_console(two_sites, user="bob")
    console.menu("Destinations")
    console.follow("Frankfurt archive")
    # Neither role may remove a destination.
    expect(console.main.get_by_role("link", name="Remove")).to_have_count(0)
    console.open_dialog("Edit")
    console.fill({"Name": "Mine"})
    console.dialog.locator("#apply").click()
    expect(console.dialog.get_by_role("alert")).to_contain_text("destination.edit")
    assert two_sites.get(f"destinations/{FRANKFURT}")["name"] == "Frankfurt archive"


def revoke_session(console):
    console.allow_errors("status of 401")
    caller = console.context.request.get(f"{console.origin}/api/v1/whoami").json()
    console.fleet.delete(f"tokens/{caller['token']['id']}")


def sign_in_again(page):
    expect(page.get_by_text("Your session has ended. Sign in again.")).to_be_visible()
    page.get_by_label("User name").fill(USER)
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Sign in").click()
    expect(page.locator("#account-button")).to_have_text(USER)


def restart_in_the_future(node, seconds, monkeypatch):
    shim = node.directory.parent / "clock.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", shim, pathlib.Path(__file__).parents[1] / "shim/clock.c"], check=True)
    node.kill()
    with monkeypatch.context() as environment:
        environment.setenv("LD_PRELOAD", str(shim))
        environment.setenv("CLOCK_AHEAD_S", str(seconds))
        node.start()


@pytest.mark.slow
def test_expired_session_leads_to_sign_in_and_back(two_sites, open_console, monkeypatch):
    console = open_console(two_sites)
    console.allow_errors(f"{CONNECTION_ERRORS}|status of (401|503)")
    console.goto("/storage/sites?q=Dub")
    address = console.page.url
    restart_in_the_future(two_sites.node, 13 * 3600, monkeypatch)
    sign_in_again(console.page)
    expect(console.page).to_have_url(address)
    expect(console.main.locator("tbody tr")).to_have_text([re.compile("Dublin")])


def test_dialog_outlasts_its_session(empty_cluster, open_console):
    console = open_console(empty_cluster)
    console.menu("Sites")
    console.open_dialog("Add site")
    console.fill({"Name": "Lisbon"})
    revoke_session(console)
    expect(console.connection).to_have_text("Session ended")
    console.dialog.locator("#apply").click()
    expect(console.dialog.locator("#dialog-form")).to_have_attribute("aria-busy", "false")
    assert empty_cluster.items("sites") == []

    with console.context.expect_page() as opened:
        console.dialog.get_by_role("link", name="Sign in in a new tab").click()
    sign_in_again(opened.value)
    opened.value.close()
    expect(console.dialog.get_by_label("Name")).to_have_value("Lisbon")
    console.apply()
    assert [site["name"] for site in empty_cluster.items("sites")] == ["Lisbon"]


def test_pages_allow_only_their_own_scripts(empty_cluster):
    node = empty_cluster.node
    response = requests.get(f"{node.url}/console/sign-in", verify=node.ca_file, timeout=TIMEOUT_SECONDS)
    policy = {directive.strip() for directive in response.headers["Content-Security-Policy"].split(";")}
    assert {"default-src 'none'", "script-src 'self'", "frame-ancestors 'none'"} <= policy


def test_foreign_and_oversized_forms_are_refused(empty_cluster, open_console):
    fleet, console = empty_cluster, open_console(empty_cluster)
    cookies = {cookie["name"]: cookie["value"] for cookie in console.context.cookies()}

    def add_site(name, origin, **more):
        form = {"/name": name, "step": "apply", **more}
        options = {"cookies": cookies, "verify": fleet.node.ca_file, "timeout": TIMEOUT_SECONDS, "allow_redirects": False}
        return requests.post(f"{console.origin}/console/actions/add-site", form, headers={"Origin": origin}, **options)

    foreign = add_site("Foreign", "https://other.example")
    assert foreign.status_code == 403 and "not sent by this console" in foreign.text
    oversized = add_site("Oversized", console.origin, padding="x" * FORM_BYTES_MAX)
    assert oversized.status_code == 413 and f"more than {FORM_BYTES_MAX} bytes" in oversized.text
    assert add_site("Lisbon", console.origin).status_code == 303
    assert [site["name"] for site in fleet.items("sites")] == ["Lisbon"]
