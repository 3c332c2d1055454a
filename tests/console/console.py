"""The console in a browser tab."""

import functools
import pathlib
import re
import sys

from fleet import PASSWORD, USER
from playwright.sync_api import expect

AXE_TAGS = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22a", "wcag22aa", "best-practice"]
REPORT_CSP_VIOLATIONS = """
    addEventListener("securitypolicyviolation", (event) => console.error(`CSP violation: ${event.violatedDirective} ${event.blockedURI}`))
"""
RUN_AXE = """async (runOnly) => {
    const { violations } = await axe.run(document.querySelector("dialog[open]") ?? document, { runOnly, resultTypes: ["violations"] });
    return violations.map(({ id, help, nodes }) => `${id}: ${help}: ${nodes.slice(0, 3).map((node) => node.target).join(", ")}`);
}"""
# The errors of requests to a node that is down.
CONNECTION_ERRORS = r"net::ERR_(CONNECTION_\w+|EMPTY_RESPONSE|INCOMPLETE_CHUNKED_ENCODING|HTTP2_\w+|SOCKET_NOT_CONNECTED)"

# The entries of the menu that have tabs with other names.
TABS = {
    "Devices": ("Groups", "Report"),
    "Storage": ("Map", "Destinations", "Servers", "Store points", "Sites"),
    "Archives": ("Moves", "Drains", "Unknown copies"),
    "Activity": ("History", "Operations"),
    "Upgrades": ("Releases",),
    "Authority": ("Certificates", "Backups"),
    "Access": ("Users and roles", "Sign-in", "Tokens"),
    "Settings": ("Server", "Notifications"),
}


@functools.cache
def axe_source():
    """`scripts/setup console` puts it into the Python environment."""
    return (pathlib.Path(sys.prefix) / "axe.min.js").read_text()


class Console:
    """Has its own cookies. Records errors in the browser's log, exceptions, CSP violations and requests that leave the fleet."""

    def __init__(self, browser, fleet, node, **options):
        self.fleet, self.origin = fleet, node.url
        self._errors, self._expected = [], []
        self.context = browser.new_context(**{"viewport": {"width": 1440, "height": 900}, "ignore_https_errors": True, **options})
        self.context.add_init_script(REPORT_CSP_VIOLATIONS)
        self.context.on("console", self._record_message)
        self.context.on("weberror", lambda error: self._errors.append(f"exception: {error.error}"))
        self.context.on("request", self._record_request)
        self.page = self.context.new_page()
        self.main, self.dialog = self.page.locator("main"), self.page.locator("#dialog")
        self.heading, self.toast = self.main.locator("h1"), self.page.locator("#toast")
        self.connection = self.page.locator("#connection")

    def _record_message(self, message):
        if message.type == "error":
            self._errors.append(f"{message.text} ({message.location['url']})")

    def _record_request(self, request):
        if not request.url.startswith(("data:", *(f"{node.url}/" for node in self.fleet.nodes))):
            self._errors.append(f"request to another origin: {request.url}")

    def allow_errors(self, pattern):
        """Declares the errors that match a regular expression as expected, for example `CONNECTION_ERRORS` or "status of 404"."""
        self._expected.append(pattern)

    def close(self):
        """Returns the unexpected errors."""
        self.context.close()
        return [error for error in self._errors if not any(re.search(pattern, error) for pattern in self._expected)]

    def goto(self, path):
        """Loads a path below /console, and returns the response."""
        return self.page.goto(f"{self.origin}/console{path}")

    def fetch(self, path):
        """Requests a path below /console with the session, without showing it."""
        return self.context.request.get(f"{self.origin}/console{path}", max_redirects=0)

    def sign_in(self, user=USER, password=PASSWORD):
        self.goto("/sign-in")
        self.page.get_by_label("User name").fill(user)
        self.page.get_by_label("Password").fill(password)
        self.navigate(self.page.get_by_role("button", name="Sign in", exact=True))
        expect(self.page.locator("#account-button")).to_have_text(user)

    def navigate(self, control):
        """Clicks a link or button, and waits until the next page and its script are loaded."""
        with self.page.expect_event("load"):
            control.click()

    def menu(self, label):
        """Opens a page by its entry in the menu, and its tab there."""
        entry = next((entry for entry, tabs in TABS.items() if label in tabs), label)
        menu = self.page.locator("#menu")
        if not menu.is_visible():
            self.page.locator("#menu-button").click()
        self.navigate(menu.get_by_role("link", name=entry, exact=True))
        tab = self.main.locator("#tabs a:not([aria-current])").get_by_text(label, exact=True)
        if tab.count() > 0:
            self.navigate(tab)

    def follow(self, name):
        """Follows the first link with this name in the content."""
        self.navigate(self.main.get_by_role("link", name=name, exact=True).first)

    def row(self, text):
        """The table rows that contain a text, except those of the object's history."""
        return self.main.locator("section:not(#history) tbody tr").filter(has_text=text)

    def open_dialog(self, label, within=None):
        """Clicks an action in the content, or `within` a part of the page such as a row."""
        scope = within or self.main
        scope.get_by_role("link", name=label, exact=True).or_(scope.get_by_role("button", name=label, exact=True)).first.click()
        expect(self.dialog).to_be_visible()

    def fill(self, values):
        """Sets fields of the dialog by their labels: a text, the label of an option, a boolean, or the path of a file."""
        for label, value in values.items():
            field = self.dialog.get_by_label(label, exact=True).and_(self.dialog.locator("input, select, textarea"))
            if field.evaluate("field => field.closest('details')?.open === false"):
                self.dialog.locator("#advanced > summary").click()
            if isinstance(value, bool):
                field.set_checked(value)
            elif isinstance(value, pathlib.Path):
                field.set_input_files(value)
            elif field.evaluate("field => field.matches('select')"):
                field.select_option(label=value)
            else:
                field.fill(str(value))

    def apply(self):
        """Submits the dialog, and waits until its form is gone. To test a refusal, click `#apply` instead."""
        self.dialog.locator("#apply").click()
        expect(self.dialog.locator("#dialog-form")).to_be_hidden()
        self.page.wait_for_load_state()

    def accessibility_findings(self, rules=None):
        """Runs axe on the open dialog, or else on the page. The debugging protocol is not subject to the page's CSP."""
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate(f"() => {{ {axe_source()} }}")
        return self.page.evaluate(RUN_AXE, {"type": "rule", "values": rules} if rules else {"type": "tag", "values": AXE_TAGS})
