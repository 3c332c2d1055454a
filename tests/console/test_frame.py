"""What all pages share: dialogs, live updates and reconnection."""

import pytest
from console import CONNECTION_ERRORS
from contents import MARKUP
from playwright.sync_api import expect


def test_change_in_a_dialog_appears_in_another_tab(empty_cluster, open_console):
    console, observer = open_console(empty_cluster), open_console(empty_cluster, viewport={"width": 380, "height": 800})
    console.menu("Sites")
    observer.menu("Sites")
    console.open_dialog("Add site")
    console.fill({"Name": MARKUP})
    console.apply()
    observer.follow(MARKUP)
    expect(observer.heading).to_contain_text(MARKUP)


@pytest.mark.slow
def test_page_reconnects_after_its_node_restarts(fleet, open_console):
    node = fleet.leader
    console = open_console(fleet, node=node)
    console.allow_errors(CONNECTION_ERRORS)
    # A node that is starting is not ready.
    console.allow_errors("status of 503")
    console.menu("Sites")
    node.kill()
    expect(console.connection).to_contain_text("Reconnecting")
    fleet.cli("site", "add", "Lisbon")
    node.start()
    expect(console.connection).to_have_text("Live")
    expect(console.row("Lisbon")).to_be_visible()
