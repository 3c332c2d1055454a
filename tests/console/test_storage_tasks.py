"""The tasks "add storage" and "store point offline", by the paths that operators of the original product know."""

import pathlib
import re
import textwrap

import contents
import pytest
from fleet import USER
from playwright.sync_api import expect


def test_storage_is_added_to_an_empty_cluster(empty_cluster, open_console, receivers):
    fleet, console = empty_cluster, open_console(empty_cluster)
    checklist = console.main.locator("#setup li")
    expect(checklist).to_have_count(4)

    add_destination(console, "Main")
    add_server(console, "store-1")
    add_store_point(console, "store-1", "Disk 1")

    console.menu("Overview")
    expect(checklist).to_contain_text(["Set up notifications."])
    expect(checklist).to_have_count(1)
    console.open_dialog("Add mail server")
    mail = receivers.mail_server
    console.fill({"Name": "Mail", "Host": mail["host"], "Port": mail["port"], "Encryption": "None"})
    console.fill({"Sender address": mail["from"], "Recipients": "operations@example.com"})
    console.apply()
    expect(console.heading).to_have_text("Mail")
    assert [channel["name"] for channel in fleet.items("channels")] == ["Mail"]

    console.menu("Overview")
    expect(console.main.locator("#capacity")).to_contain_text("Main")
    expect(checklist).to_have_count(0)


def add_destination(console, name):
    console.menu("Destinations")
    console.open_dialog("Add a new destination")
    console.fill({"Name": name})
    console.apply()
    expect(console.heading).to_have_text(name)
    assert [destination["name"] for destination in console.fleet.items("destinations")] == [name]


def add_server(console, name):
    fleet, preview = console.fleet, console.dialog.locator("#preview")
    connection_string = fleet.start_server(name)
    console.menu("Servers")
    console.open_dialog("Add server")
    # As copied from a terminal or an e-mail.
    console.fill({"Connection string": "\n  ".join(textwrap.wrap(connection_string, 60)) + "\n"})
    for fact, value in {"Machine": name, "Addresses": "Answers", "Control port": "Reached"}.items():
        expect(preview.locator(f"dt:text-is('{fact}') + dd")).to_contain_text(value)
    assert fleet.items("servers") == []

    # The operation cannot end while the server is down, so its page must update to show the end.
    fleet.servers[0].kill()
    console.apply()
    state = console.main.locator("#heading .status")
    expect(console.heading).to_have_text("Add server")
    expect(state).to_have_text("Running")
    fleet.servers[0].start()
    expect(state).to_have_text("Succeeded")
    fleet.wait_for_state("servers/1", "online")


def add_store_point(console, server, name):
    fleet = console.fleet
    console.menu("Servers")
    console.follow(server)
    console.open_dialog("Add store point")
    console.fill({"Name": name, "Path": str(fleet.folder / "missing"), "Notes": "Rack 4"})
    console.dialog.locator("#apply").click()
    path = console.dialog.get_by_label("Path", exact=True)
    expect(path).to_have_attribute("aria-invalid", "true")
    expect(path).to_have_accessible_description(re.compile("does not exist"))
    assert fleet.items("store-points") == []

    disk = fleet.new_disk("disk-1")
    console.fill({"Path": disk})
    console.apply()
    expect(console.heading).to_have_text(name)
    expect(console.main.locator("#heading .status")).to_have_text("Online")
    [store_point] = fleet.items("store-points")
    assert (store_point["path"], store_point["notes"]) == (disk, "Rack 4")
    assert pathlib.Path(disk, store_point["directory"]).is_dir()


@pytest.mark.slow
def test_offline_store_point_is_repaired_and_acknowledged(empty_cluster, open_console):
    fleet, text = empty_cluster, "Store point is unavailable: Disk 1"
    fleet.post("destinations", name="Main")
    contents.add_full_server(fleet, [1])
    disk = pathlib.Path(fleet.get("store-points/1")["path"])
    console, observer = open_console(fleet), open_console(fleet)
    console.menu("Alerts")
    observer.menu("Store points")
    expect(console.row(text)).to_have_count(0)

    unmounted = disk.rename(disk.with_suffix(".unmounted"))
    console.follow(text)
    [alert] = fleet.items("alerts", filter="kind=store_point_offline")
    steps = console.main.locator("#remedy li")
    expect(steps.filter(has_text="server is online").locator(".status")).to_have_text("Passed")
    expect(steps.filter(has_text="directory is present").locator(".status")).to_have_text("To do")

    circle = observer.row("Disk 1").locator(".status")
    expect(circle).to_have_text("Offline")
    assert circle.evaluate("status => getComputedStyle(status, '::before').backgroundColor") == "rgba(0, 0, 0, 0)"
    observer.follow("Disk 1")
    reason = fleet.get("store-points/1")["condition"]["detail"]
    expect(observer.main.locator("#store-point .notice")).to_contain_text(reason)

    unmounted.rename(disk)
    expect(steps.filter(has_text="online again").locator(".status")).to_have_text("Passed")
    expect(steps.locator(".status.bad")).to_have_count(0)
    expect(observer.main.locator("#heading .status")).to_have_text("Online")

    # A resolved alert stays in the list until it is acknowledged.
    console.menu("Alerts")
    expect(console.row(text)).to_contain_text("Resolved")
    console.row(text).get_by_role("checkbox").check()
    console.open_dialog("Acknowledge")
    console.fill({"Note": "Mounted the disk again"})
    console.apply()
    console.heading.hover()
    expect(console.row(text)).to_have_count(0)
    acknowledgement = fleet.get(f"alerts/{alert['id']}")["acknowledgement"]
    assert (acknowledgement["by"]["name"], acknowledgement["note"]) == (USER, "Mounted the disk again")

    console.menu("History")
    expect(console.row("Mounted the disk again")).to_contain_text(USER)
