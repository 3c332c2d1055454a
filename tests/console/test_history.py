"""The history for people, times in the viewer's zone, the charts of backups and latencies, and refusals in dialogs."""

import datetime
import re
import zoneinfo

import pytest
from playwright.sync_api import expect

# It is 5:45 h ahead of UTC all year.
ZONE = "Asia/Kathmandu"


def local(rfc3339):
    return datetime.datetime.fromisoformat(rfc3339).astimezone(zoneinfo.ZoneInfo(ZONE)).replace(tzinfo=None, microsecond=0)


@pytest.mark.slow
def test_history_folds_routine_events_and_shows_former_values(sample_fleet, open_console):
    fleet, console = sample_fleet, open_console(sample_fleet)
    fleet.patch("store-points/1", name="Shelf", quota_bytes=2 << 40)
    console.menu("History")
    edit = console.row("edited").first
    expect(edit).to_contain_text("Store point store-1 / Disk 1 edited")
    expect(edit).to_contain_text("Quota: unlimited → 2 TiB")
    expect(console.row("in its trash")).to_have_count(0)

    console.main.get_by_label("Routine events").check()
    console.navigate(console.main.get_by_role("button", name="Filter"))
    expect(console.row("in its trash").first).to_be_visible()

    console.menu("Devices")
    expect(console.main.get_by_role("img", name=re.compile("Backed up on 1 of"))).to_have_count(3)
    console.menu("Authority")
    expect(console.main.locator(".columns").filter(has_text="Sync latency")).to_contain_text(re.compile(r"up to [\d.]+ ms"))


def test_times_are_shown_and_entered_in_the_viewers_zone(empty_cluster, open_console):
    fleet, console = empty_cluster, open_console(empty_cluster, timezone_id=ZONE)
    created = fleet.post("sites", name="Lisbon")["created"]["at"]
    console.menu("History")
    time = console.row("Lisbon").locator("time")
    expect(time).to_have_text(str(local(created)))
    expect(time).to_have_attribute("title", f"{created[:19].replace('T', ' ')} UTC")

    console.menu("Sites")
    console.page.get_by_role("button", name="As of").click()
    console.page.locator("#as-of-time").evaluate("(input, time) => (input.value = time)", local(created).isoformat())
    console.navigate(console.page.get_by_role("button", name="Show", exact=True))
    expect(console.main).to_contain_text(re.compile(f"As of {local(created)} Asia/Kat"))
    expect(console.row("Lisbon")).to_be_visible()

    console.goto("/settings/tokens")
    console.open_dialog("Issue token")
    expires = console.dialog.get_by_label(re.compile(r"Expires \(Asia/Kat"))
    console.fill({"Name": "nightly"})
    expires.fill("2099-02-30 08:30")
    expect(console.dialog.locator(".error")).to_contain_text("must be a time")
    expires.fill("2099-05-17 08:30")
    expect(console.dialog.locator("#preview")).to_contain_text("expires at 2099-05-17 02:45:00 UTC")


def test_dialog_shows_all_refusals_at_once(empty_cluster, open_console):
    empty_cluster.post("sites", name="Lisbon")
    console = open_console(empty_cluster)
    console.menu("Sites")
    console.open_dialog("Add site")
    console.fill({"Name": "Lisbon"})
    console.dialog.locator("[name='/expected_latency_ms']").fill("99999999")
    console.dialog.locator("#apply").click()
    expect(console.dialog.locator(".error")).to_contain_text(["is in use", "must be from"])

    # The console itself refuses the rate and the window.
    for name in ("Main", "Offsite"):
        empty_cluster.post("destinations", name=name)
    console.goto("/storage/destinations/1")
    console.open_dialog("Edit")
    console.dialog.locator("#advanced > summary").click()
    wrong = {"name": "Offsite", "rate_bytes_per_second": "fast", "window": "9-5", "concurrency": "0", "allowed_variance_percent": "200"}
    for field, text in wrong.items():
        console.dialog.locator(f".field [name$='/{field}']").fill(text)
    console.dialog.locator("#apply").click()
    expect(console.dialog.locator(".error")).to_have_count(len(wrong))
