"""Finds the pages and dialogs of the console by following its links."""

import collections
import dataclasses
import html.parser
import re
import urllib.parse

from contents import INJECTED
from playwright.sync_api import expect

# The state of an object decides which dialogs it offers, so several objects of a kind are read.
VISITS_PER_PATTERN = 8
# These variants of a list look like the list itself.
VARIANT = re.compile(r"[?&](filter|page|sort)=")
# These offer no further dialogs, so one visit is enough.
REPETITION = re.compile(r"[?&](as_of|page|sort)=")
PAST = re.compile(r"[?&]as_of=")


def pattern_of(path):
    """The path without its numbers and the values of its parameters: /alerts/{id}, /history?kind"""
    url = urllib.parse.urlsplit(path)
    names = sorted(urllib.parse.parse_qs(url.query))
    return re.sub(r"/\d[\d.-]*(?=/|$)", "/{id}", url.path) + (f"?{'&'.join(names)}" if names else "")


@dataclasses.dataclass
class Link:
    path: str
    # The page with the link, and the selector of the link or button on it.
    source: str = None
    selector: str = None
    # The selector of the row that a bulk action needs.
    checkbox: str = None

    @property
    def is_dialog(self):
        return self.path.startswith("/actions/")

    def show(self, console):
        """Loads the page, or opens the dialog on the page that offers it."""
        if not self.is_dialog:
            console.goto(self.path)
            return
        if console.dialog.is_visible():
            console.page.keyboard.press("Escape")
        if console.page.url != f"{console.origin}/console{self.source}":
            console.goto(self.source)
        if self.checkbox:
            console.page.locator(self.checkbox).check()
        # The link may be in a closed menu.
        console.page.locator(self.selector).first.dispatch_event("click")
        expect(console.dialog, f"{self.path} opens from {self.source}").to_be_visible()


class Document(html.parser.HTMLParser):
    """The response for a link, with the links in it."""

    def __init__(self, link, response):
        super().__init__()
        self.link, self.status, self.size = link, response.status, len(response.body())
        self.links, self.exports, self.assets, self.injected = [], [], [], []
        self._form, self._bulk_actions = None, collections.defaultdict(list)
        self.feed(response.text())

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        if INJECTED in attributes:
            self.injected.append(self.get_starttag_text())
        address = attributes.get("href") or attributes.get("src") or attributes.get("formaction") or ""
        if tag == "form":
            self._form = attributes.get("id")
        elif tag == "input" and "form" in attributes:
            self._add_bulk_actions(attributes["form"], attributes["value"])
        elif address.startswith("/console/"):
            self._add_address(tag, address)

    def _add_address(self, tag, address):
        path = address.removeprefix("/console").partition("#")[0]
        if tag == "button":
            self._bulk_actions[self._form].append(path)
        elif tag != "a":
            self.assets.append(path)
        elif "csv" in urllib.parse.parse_qs(urllib.parse.urlsplit(path).query):
            self.exports.append(path)
        else:
            self.links.append(Link(path, self.link.path, f'a[href="{address}"]'))

    def _add_bulk_actions(self, form, key):
        for path in self._bulk_actions.pop(form, []):
            button, checkbox = f'#{form} [formaction="/console{path}"]', f'[form="{form}"][value="{key}"]'
            self.links.append(Link(f"{path}?{urllib.parse.urlencode({'id': key})}", self.link.path, button, checkbox))


def crawl(console):
    """Returns the documents that the overview and its menu lead to."""
    queue = collections.deque([Link("/"), Link("/search?q=o")])
    documents, seen, visits = [], {link.path for link in queue}, collections.Counter()
    while queue:
        link = queue.popleft()
        documents.append(document := Document(link, console.fetch(link.path)))
        for found in [] if link.is_dialog else document.links:
            pattern = pattern_of(found.path)
            visits_max = 1 if REPETITION.search(found.path) else VISITS_PER_PATTERN
            if found.path not in seen and visits[pattern] < visits_max:
                seen.add(found.path)
                visits[pattern] += 1
                queue.append(found)
    return documents


def samples(documents):
    """The link to the largest document of each pattern, and to one past page. Dialogs follow their page, so it is loaded only once."""
    working = (document for document in documents if document.status == 200 and not VARIANT.search(document.link.path))
    links = [document.link for document in sorted(working, key=lambda each: each.size)]
    largest = {"past" if PAST.search(link.path) else pattern_of(link.path): link for link in links}
    return sorted(largest.values(), key=lambda link: (link.source if link.is_dialog else link.path, link.is_dialog))
