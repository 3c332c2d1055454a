"""The life of an archive: placement, the retirement of its store point, and cold storage."""

import contents
import pytest
from playwright.sync_api import expect


@pytest.mark.slow
def test_archive_outlives_its_store_point_and_becomes_cold(fleet, open_console):
    contents.prepare_for_archives(fleet, cleanup_delay_seconds=0)
    contents.enroll_devices(fleet, {"laptop-1": "0.0.9"})
    console = open_console(fleet)
    state = console.main.locator("#heading .status")

    console.menu("Devices")
    console.follow("laptop-1")
    console.open_dialog("Place archive")
    console.apply()
    expect(console.heading).to_have_text("Archive 1 of laptop-1")
    expect(state).to_have_text("Active")

    former = fleet.get("archives/1")["home"]
    console.follow(former["store_point_name"])
    expect(console.main.locator("#store-point")).to_contain_text("1 archive")
    console.open_dialog("Retire")
    console.apply()
    expect(console.heading).to_have_text("Drain 1")
    expect(state).to_have_text("Finished")
    assert fleet.get(f"store-points/{former['store_point']}")["intent"] == "retired"
    console.menu("Moves")
    expect(console.row("Archive 1")).to_contain_text("Cleaned")

    console.follow("Archive 1")
    console.follow("laptop-1")
    console.open_dialog("Deactivate")
    expect(console.dialog.locator("#preview")).to_contain_text("cold until")
    console.apply()
    console.menu("Archives")
    console.follow("Cold")
    archive = fleet.get("archives/1")
    assert archive["home"]["server"] != former["server"]
    expect(console.row("laptop-1")).to_contain_text(archive["home"]["server_name"])
    expect(console.row("laptop-1")).to_contain_text(archive["deletes_at"][:10])


@pytest.mark.slow
def test_lost_home_is_rebuilt_from_its_mirror(fleet, open_console):
    offsite = contents.add_offsite(fleet)
    home = fleet.post("devices", name="laptop", destination=contents.MAIN)["archive"]["home"]
    console = open_console(fleet)
    protection = console.main.locator("#protection")
    expect(console.main.locator("#backups")).to_contain_text("1 device would lose data")
    console.menu("Map")
    expect(protection).to_contain_text("Not mirrored")
    console.goto(f"/storage/store-points/{home['store_point']}")
    expect(protection).to_contain_text("1 device would lose a whole archive")

    fleet.put(f"destinations/{contents.MAIN}/mirror", target=offsite)
    contents.wait_for_mirror(fleet, 1)
    expect(protection).to_contain_text("No device would lose data")
    console.goto(f"/storage/store-points/{fleet.get('archives/1')['mirror']['home']['store_point']}")
    protection.get_by_role("link", name="1 archive").click()
    expect(console.row("laptop")).to_contain_text("Mirror of")

    contents.lose_disk(fleet, home["store_point"])
    console.goto("/storage/archives/1")
    expect(console.main.locator("#mirror")).to_contain_text("Far disk")
    console.open_dialog("Promote mirror")
    expect(console.dialog.locator("#preview")).to_contain_text("The URL of the repository stays.")
    console.apply()
    contents.wait_for("the rebuild", lambda: not fleet.get("archives/1")["rebuilding"])
    assert fleet.get("archives/1")["home"]["store_point"] != home["store_point"]
