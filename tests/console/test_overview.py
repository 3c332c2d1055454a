"""The overview and the map: what they say about a healthy fleet, and about one in trouble."""

import contents
import pytest
from playwright.sync_api import expect

SCREEN = {"width": 1360, "height": 860}
EXCESS_HEIGHT = "document.documentElement.scrollHeight - innerHeight"


@pytest.mark.slow
def test_lost_disk_shows_in_each_answer_and_on_the_map(sample_fleet, open_console):
    fleet, console = sample_fleet, open_console(sample_fleet, viewport=SCREEN)
    backups, place = console.main.locator("#backups"), console.main.locator(".place.fault > p")
    expect(backups.locator(".verdict.good")).to_have_text("All 3 devices protected")
    expect(backups).to_contain_text("No device would lose data")
    expect(console.main.locator("#running .verdict")).to_have_text("Nothing is running")
    console.menu("Map")
    expect(console.main.locator(".arrow.good.head")).to_have_count(1)

    home = fleet.get("archives/1")["home"]
    contents.lose_disk(fleet, home["store_point"])
    expect(place.filter(has_text=home["server_name"])).to_contain_text("Degraded")
    expect(place.filter(has_text="Offline")).to_contain_text([home["store_point_name"]])
    console.menu("Overview")
    expect(backups.locator(".verdict.bad")).to_contain_text("unreachable")
    expect(console.main.locator("#health .verdict:not(.good)")).to_be_visible()
    assert console.page.evaluate(EXCESS_HEIGHT) == 0

    name = fleet.get("archives/1")["device_name"]
    console.menu("Alerts")
    console.navigate(console.main.get_by_role("link", name="Store point is unavailable").first)
    expect(console.main.locator("#devices tr").filter(has_text=name)).to_contain_text("Unreachable")
    console.follow(name)
    expect(console.main.locator("#heading .status.bad")).to_have_text("Unreachable")
    expect(console.main.locator("#device .notice")).to_contain_text("bursar store-point show")
    console.open_dialog("Restore")
    expect(console.dialog.get_by_label("From the mirror")).to_be_checked()
    console.apply()
    expect(console.page.locator("#dialog-result")).to_contain_text("restic.env")


@pytest.mark.slow
@pytest.mark.parametrize("any_fleet", ["empty_cluster", "ordinary_fleet"], indirect=True)
def test_overview_fits_on_one_screen(any_fleet, open_console):
    console = open_console(any_fleet, viewport=SCREEN)
    expect(console.main.locator(".card h2")).to_have_text(["Health", "Devices", "Space", "Running"])
    assert console.page.evaluate(EXCESS_HEIGHT) == 0


def test_empty_list_suggests_only_what_the_user_may_do(empty_cluster, open_console):
    empty_cluster.add_user("bob", contents.HELP_DESK)
    for user, expected in {"alice": "No destinations yet. Add one, then add its servers.", "bob": "No destinations yet."}.items():
        console = open_console(empty_cluster, user=user)
        console.menu("Destinations")
        expect(console.main.locator(".empty")).to_have_text(expected)


@pytest.mark.slow
def test_step_of_a_remedy_has_a_button_beside_its_command(empty_cluster, open_console):
    fleet, console = empty_cluster, open_console(empty_cluster)
    fleet.post("destinations", name="Main")
    contents.add_full_server(fleet, [1])
    fleet.patch("store-points/1", accepting_data=False)
    contents.lose_disk(fleet, 1)
    console.menu("Alerts")
    console.follow("Store point is unavailable: Disk 1")
    step = console.main.locator("#remedy li").filter(has_text="inbound backup")
    expect(step.locator("code")).to_contain_text("--accepting-data on")
    console.open_dialog("Edit store point", within=step)
    expect(console.dialog).to_contain_text("Disk 1")
