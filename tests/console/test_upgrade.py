"""An upgrade of real processes, with the console alone."""

import contents
import pytest
from console import CONNECTION_ERRORS
from playwright.sync_api import expect
from releases import ReleaseKey, create_release

VERSION = "9.0.0"
# The development build is large, and each machine verifies, tests and starts it.
INSTALL_TIMEOUT_MS = 240_000


@pytest.mark.slow
def test_fleet_is_upgraded_in_the_console(empty_cluster, open_console):
    fleet, key = empty_cluster, ReleaseKey()
    fleet.post("destinations", name="Main")
    contents.add_full_server(fleet, [1])
    manifest = create_release(fleet, key, VERSION, is_installable=True)
    console = open_console(fleet)
    # The only node restarts.
    console.allow_errors(CONNECTION_ERRORS)
    console.allow_errors("status of 503")

    add_release(console, key, manifest)
    start_upgrade(console)

    state, tiers = console.main.locator("#heading .status"), console.main.locator("#progress .bars > div")
    expect(tiers).to_contain_text(["Authority nodes", "Storage servers"])
    expect(tiers.last).to_contain_text("0 of 1 done")
    expect(tiers.first).to_contain_text("1 of 1 done", timeout=INSTALL_TIMEOUT_MS)
    expect(tiers.last).to_contain_text("1 of 1 done", timeout=INSTALL_TIMEOUT_MS)
    expect(state).to_have_text("Installed")
    assert fleet.get("version")["version"] == fleet.get("servers/1")["version"] == VERSION

    console.open_dialog("Finalize")
    expect(console.dialog).to_contain_text("point of no return")
    console.apply()
    expect(state).to_have_text("Finalized")
    assert fleet.get("upgrades/1")["phase"] == "finalized"


def add_release(console, key, manifest):
    console.menu("Releases")
    console.open_dialog("Add key")
    console.fill({"Name": "Vendor", "Public key": key.public_key})
    console.apply()
    expect(console.row("Vendor")).to_contain_text(key.public_key)

    console.open_dialog("Add release")
    console.fill({"Manifest": manifest, "Signature": manifest.with_name("manifest.json.minisig")})
    expect(console.dialog.locator("#preview")).to_contain_text(VERSION)
    console.apply()
    expect(console.heading).to_have_text(f"Release {VERSION}")

    for name in (f"app-{VERSION}.msi", f"bursar-{VERSION}"):
        expect(console.row(name).locator(".status")).to_have_text("Missing")
        console.main.get_by_label(f"Upload {name}").set_input_files(manifest.with_name(name))
        expect(console.row(name).locator(".status")).to_have_text("Stored", timeout=INSTALL_TIMEOUT_MS)


def start_upgrade(console):
    """One node has no fault tolerance, and the cluster has no backup."""
    fleet, preview = console.fleet, console.dialog.locator("#preview")
    console.follow("Show checks and order of the machines")
    expect(console.main.locator("#plan .notice").filter(has_text="Fault tolerance")).to_contain_text("can be accepted")
    expect(console.main.locator("#plan li")).to_contain_text(["Authority nodes", "store-1", "Finalization"])

    console.open_dialog("Start upgrade")
    console.dialog.locator("#apply").click()
    expect(console.dialog.get_by_role("alert")).to_be_visible()
    assert fleet.items("upgrades") == []

    console.fill({"Reason to accept “Fault tolerance”": "Planned downtime", "Reason to accept “Backup”": "Disk snapshot"})
    expect(preview.locator(".effects")).to_be_visible()
    console.apply()
    expect(console.heading).to_have_text(f"Upgrade to {VERSION}")
    accepted = {each["check"]: each["reason"] for each in fleet.get("upgrades/1")["accepted"]}
    assert accepted == {"fault_tolerance": "Planned downtime", "backup": "Disk snapshot"}
