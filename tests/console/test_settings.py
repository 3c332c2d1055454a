"""Changes of settings, by one operator and by two at once."""

import pytest
from playwright.sync_api import expect


@pytest.mark.slow
def test_notifications_are_set_up_and_tested(empty_cluster, open_console, receivers):
    fleet, console = empty_cluster, open_console(empty_cluster)
    console.menu("Notifications")
    console.open_dialog("Add webhook")
    console.fill({"Name": "Pager", "URL": receivers.webhook["url"], "Secret": receivers.webhook["secret"]})
    expect(console.dialog.locator("#command")).to_contain_text("--secret-file FILE")
    expect(console.dialog).not_to_contain_text(receivers.webhook["secret"])
    console.apply()
    expect(console.heading).to_have_text("Pager")

    console.open_dialog("Send test message")
    console.apply()
    expect(console.dialog.locator(".status")).to_have_text("Delivered")
    assert len(receivers.posts) == 1
    console.dialog.get_by_role("link", name="Close").click()

    console.menu("Notifications")
    before, row = fleet.get("alert-settings/store_point_offline"), console.row("Store point offline")
    console.open_dialog("Edit", within=row)
    console.fill({"Send by e-mail": False, "Delay": "5"})
    console.dialog.locator("#apply").click()
    expect(console.dialog.get_by_role("alert")).to_contain_text("Delay must have a unit")
    console.fill({"Delay": "5m"})
    console.apply()
    expect(row).to_contain_text("5 min")
    assert fleet.get("alert-settings/store_point_offline") == before | {"email": False, "delay_ms": 300_000}


@pytest.fixture
def editors(empty_cluster, open_console):
    """Two users, each with the dialog open that edits the site Lisbon."""
    empty_cluster.post("sites", name="Lisbon", expected_latency_ms=10)
    empty_cluster.add_user("bob")
    consoles = open_console(empty_cluster), open_console(empty_cluster, user="bob")
    for console in consoles:
        console.goto("/storage/sites/1")
        console.open_dialog("Edit")
    return consoles


@pytest.mark.slow
def test_concurrent_edits_of_different_fields_are_kept(empty_cluster, editors):
    alice, bob = editors
    alice.fill({"Name": "Porto"})
    alice.apply()

    bob.fill({"Expected latency": 25})
    expect(bob.dialog.locator("#dialog-messages")).to_contain_text("Porto")
    bob.apply()
    site = empty_cluster.get("sites/1")
    assert (site["name"], site["expected_latency_ms"]) == ("Porto", 25)
    expect(alice.main.locator("#site")).to_contain_text("25 ms")


def test_concurrent_edit_of_a_field_needs_confirmation(empty_cluster, editors):
    alice, bob = editors
    bob.fill({"Name": "Faro"})
    expect(bob.dialog.locator("#preview")).to_contain_text("Faro")
    alice.fill({"Name": "Porto"})
    alice.apply()

    bob.dialog.get_by_role("button", name="Save", exact=True).click()
    expect(bob.dialog.locator("#dialog-messages")).to_contain_text("Porto")
    expect(bob.dialog.locator("#apply")).to_have_text("Save anyway")
    expect(bob.dialog.get_by_label("Name")).to_have_value("Faro")
    assert empty_cluster.get("sites/1")["name"] == "Porto"

    bob.apply()
    site = empty_cluster.get("sites/1")
    assert (site["name"], site["changed"]["by"]["name"]) == ("Faro", "bob")
