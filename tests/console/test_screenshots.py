"""Saves screenshots of all pages and dialogs, for `scripts/console-tests --screenshots DIRECTORY`, and the README's picture."""

import html
import itertools
import os
import pathlib
import re

import pytest
from crawl import crawl, pattern_of, samples

DIRECTORY = os.environ.get("BURSAR_TEST_SCREENSHOTS")
WIDTHS = [1360, 900, 380]
THEMES = ["light", "dark"]
HEIGHT = 900
# With a window of this height, a dialog does not scroll, and the status line is at the bottom.
FULL_HEIGHT = """() => {
    const dialog = document.querySelector("dialog[open]");
    return Math.ceil(dialog ? dialog.scrollHeight / 0.88 : document.documentElement.scrollHeight);
}"""
SHEET_STYLE = "body { background: #888; font-family: sans-serif } img { zoom: 0.3; margin-right: 40px; vertical-align: top }"

pytestmark = [pytest.mark.screenshots, pytest.mark.skipif(not DIRECTORY, reason="--screenshots is not given"), pytest.mark.timeout(0)]


def save_variants(page, folder, name):
    """Yields the names of the files."""
    for width, theme in itertools.product(WIDTHS, THEMES):
        page.emulate_media(color_scheme=theme)
        page.set_viewport_size({"width": width, "height": HEIGHT})
        page.set_viewport_size({"width": width, "height": max(HEIGHT, page.evaluate(FULL_HEIGHT))})
        file = f"{name}.{width}.{theme}.png"
        # Hiding the caret would need an inline style, which the CSP forbids.
        page.screenshot(path=folder / file, caret="initial")
        yield file


@pytest.mark.parametrize("any_fleet", ["empty_cluster", "sample_fleet", "ordinary_fleet", "large_fleet"], indirect=True)
def test_save_screenshots(any_fleet, open_console, request):
    folder = pathlib.Path(DIRECTORY) / request.node.callspec.id
    console = open_console(any_fleet)
    sheet = [f'<!doctype html><meta charset="utf-8"><title>{folder.name}</title><style>{SHEET_STYLE}</style>']
    for link in samples(crawl(console)):
        link.show(console)
        name = "-".join(re.findall(r"\w+", pattern_of(link.path))) or "overview"
        sheet.append(f"<h2>{html.escape(link.path)}</h2>")
        sheet += [f'<a href="{file}"><img src="{file}" alt="{file}"></a>' for file in save_variants(console.page, folder, name)]
    (folder / "index.html").write_text("\n".join(sheet))


def test_save_picture_of_the_overview(sample_fleet, open_console, receivers):
    sample_fleet.post("channels", name="Mail", addresses=["operations@example.com"], **receivers.mail_server)
    console = open_console(sample_fleet, viewport={"width": 1360, "height": 860})
    console.page.locator("#connection .good").wait_for()
    console.page.screenshot(path=pathlib.Path(DIRECTORY) / "overview.png", caret="initial")
