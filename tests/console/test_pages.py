"""Rules for all pages and dialogs. Each test reports all findings at once."""

import csv
import io

import pytest
from crawl import crawl, pattern_of, samples
from playwright.sync_api import expect
from tiers import scaled

FIRST_LOAD_BYTES_MAX = 100_000
WIDE, NARROW = {"width": 1440, "height": 900}, {"width": 380, "height": 800}
OVERFLOW = """() => {
    const box = document.querySelector("dialog[open]") ?? document.documentElement;
    return box.scrollWidth - box.clientWidth;
}"""
# The quick tier checks the accessibility of every fourth page.
PAGE_STEP = scaled(4, 1)

FLEETS = ["empty_cluster", pytest.param("ordinary_fleet", marks=pytest.mark.slow)]
on_both_fleets = pytest.mark.parametrize("any_fleet", FLEETS, indirect=True)


@pytest.fixture(scope="module")
def crawl_once():
    """Like `crawl`, but the tests of a fleet share the result."""
    crawled = {}

    def crawl_once(console):
        if console.fleet not in crawled:
            crawled[console.fleet] = crawl(console)
        return crawled[console.fleet]

    return crawl_once


def assert_none(findings):
    if findings:
        pytest.fail("\n".join(findings), pytrace=False)


def layout_findings(console):
    """Checks the wide, light layout with all rules, and the narrow, dark one with the rules that depend on size and colour."""
    findings = console.accessibility_findings()
    console.page.set_viewport_size(NARROW)
    console.page.emulate_media(color_scheme="dark")
    rules = ["color-contrast", "link-in-text-block", "target-size", "scrollable-region-focusable"]
    findings += [f"narrow and dark: {finding}" for finding in console.accessibility_findings(rules)]
    if overflow := console.page.evaluate(OVERFLOW):
        findings.append(f"{overflow} px wider than a screen of {NARROW['width']} px")
    console.page.set_viewport_size(WIDE)
    console.page.emulate_media(color_scheme="light")
    return findings


@on_both_fleets
def test_links_lead_to_small_pages_with_escaped_names(any_fleet, open_console, crawl_once):
    console = open_console(any_fleet)
    documents = crawl_once(console)
    asset_bytes = sum(len(console.fetch(path).body()) for path in documents[0].assets)
    findings = []
    for document in documents:
        where = f"{document.link.path} (from {document.link.source})"
        if document.status != 200:
            findings.append(f"{where}: status {document.status}")
        if asset_bytes + document.size >= FIRST_LOAD_BYTES_MAX:
            findings.append(f"{where}: {document.size} bytes, and {asset_bytes} bytes of assets")
        findings += [f"{where}: injected {element}" for element in document.injected]
    assert_none(findings)


@on_both_fleets
def test_pages_and_dialogs_are_accessible(any_fleet, open_console, crawl_once):
    console = open_console(any_fleet)
    findings = []
    links = samples(crawl_once(console))
    if len(any_fleet.nodes) == 1:
        # The empty cluster differs only in the pages of its menu.
        links = [link for link in links if link.source in (None, "/") and not link.is_dialog]
    for link in links[::PAGE_STEP]:
        link.show(console)
        findings += [f"{link.path}: {finding}" for finding in layout_findings(console)]
    assert_none(findings)


def test_sign_in_form_is_accessible(empty_cluster, open_console):
    console = open_console(empty_cluster, user=None)
    console.goto("/sign-in?ended=1")
    assert_none(layout_findings(console))


@pytest.mark.slow
def test_exports_are_csv(ordinary_fleet, open_console, crawl_once):
    console = open_console(ordinary_fleet)
    paths = [path for document in crawl_once(console) for path in document.exports]
    exports = {(pattern_of(path), path.rpartition("csv=")[2]): path for path in paths}
    assert exports
    for path in exports.values():
        response = console.fetch(path)
        assert (response.status, response.headers["content-type"]) == (200, "text/csv; charset=utf-8"), path
        heading, *rows = csv.reader(io.StringIO(response.body().decode("utf-8-sig"), newline=""), strict=True)
        assert {len(row) for row in rows} == {len(heading)}, path


@pytest.mark.slow
def test_pages_can_be_read_without_javascript(ordinary_fleet, open_console, crawl_once):
    console = open_console(ordinary_fleet, java_script_enabled=False)
    for link in samples(crawl_once(console)):
        if not link.is_dialog:
            link.show(console)
            expect(console.heading, link.path).to_be_visible()
            expect(console.page.locator("#menu"), link.path).to_be_visible(visible=not link.path.startswith("/sign-in"))
            expect(console.page.locator(".scripted:visible"), link.path).to_have_count(0)
