"""Live pages: failover, updates that do not disturb the user, past states, and use without a mouse or a script."""

import datetime
import pathlib
import shlex

import contents
import pytest
from playwright.sync_api import expect
from processes import wait_for

ACTIONS = "a[href*='/actions/'], button[formaction]"


def site_names(fleet):
    return [site["name"] for site in fleet.items("sites")]


@pytest.mark.slow
def test_page_survives_failover_and_loss_of_quorum(fleet, open_console):
    leader = fleet.leader
    follower, other = (node for node in fleet.nodes if node is not leader)
    console = open_console(fleet, node=follower)
    # Requests fail while there is no leader.
    console.allow_errors("status of 503")
    console.menu("Sites")
    console.page.evaluate("window.isFirstLoad = true")

    leader.kill()
    fleet.cli("site", "add", "Lisbon")
    expect(console.row("Lisbon")).to_be_visible()
    expect(console.connection).to_have_text("Live")
    expect(console.page.locator("#position")).to_contain_text(f"leader node {fleet.leader.id}")

    other.kill()
    expect(console.connection).to_have_text("No quorum: read-only")
    expect(console.row("Lisbon")).to_be_visible()
    expect(console.main.locator(ACTIONS)).to_have_count(0)
    assert console.page.evaluate("window.isFirstLoad")
    console.follow("Dublin")
    expect(console.row("Main")).to_be_visible()
    expect(console.main.locator(ACTIONS)).to_have_count(0)

    other.start()
    expect(console.connection).to_have_text("Live")
    console.open_dialog("Edit")
    console.fill({"Name": "Cork"})
    console.apply()
    expect(console.heading).to_have_text("Cork")
    assert site_names(fleet) == ["Cork", "Frankfurt", "Lisbon"]


def test_rows_do_not_move_under_the_mouse(empty_cluster, open_console):
    fleet = empty_cluster
    bern, _, oslo = (fleet.post("sites", name=name)["id"] for name in ("Bern", "Lisbon", "Oslo"))
    console = open_console(fleet)
    console.menu("Sites")
    names, pointed = console.main.locator("tbody td:first-child"), console.row("Lisbon")
    pointed.hover()
    position = pointed.bounding_box()

    fleet.delete(f"sites/{bern}")
    fleet.post("sites", name="Athens")
    fleet.patch(f"sites/{oslo}", name="Kyiv")
    expect(names).to_have_text(["Bern", "Lisbon", "Kyiv", "Athens"])
    expect(console.row("Bern")).to_have_css("text-decoration-line", "line-through")
    assert pointed.bounding_box() == position

    console.heading.hover()
    expect(names).to_have_text(["Athens", "Kyiv", "Lisbon"])


@pytest.mark.slow
def test_page_above_the_table_under_the_mouse_stays_live(empty_cluster, open_console):
    empty_cluster.post("sites", name="Lisbon")
    console = open_console(empty_cluster)
    console.goto("/storage/sites/1")
    pointed = console.main.locator("#history tbody tr").first
    pointed.hover()
    position = pointed.bounding_box()

    empty_cluster.patch("sites/1", name="Porto", expected_latency_ms=25)
    expect(console.heading).to_have_text("Porto")
    expect(console.main.locator("#site")).to_contain_text("25 ms")

    # The table of its destinations would push the history down.
    empty_cluster.post("destinations", name="Main", site=1)
    empty_cluster.patch("sites/1", name="Faro")
    expect(console.heading).to_have_text("Faro")
    assert pointed.bounding_box()["y"] == position["y"]
    console.heading.hover()
    expect(console.row("Main")).to_be_visible()


@pytest.mark.slow
def test_focus_input_and_selection_survive_updates(empty_cluster, open_console):
    fleet = empty_cluster
    fleet.post("destinations", name="Main")
    contents.add_full_server(fleet, [1, 2])
    disks = {each["name"]: pathlib.Path(each["path"]) for each in fleet.items("store-points")}
    console = open_console(fleet)
    console.menu("Alerts")
    disks["Disk 1"].rename(fleet.folder / "unmounted-1")
    checkbox, search = console.row("Disk 1").get_by_role("checkbox"), console.main.get_by_role("searchbox")
    checkbox.check()
    search.click()
    console.page.keyboard.type("unle")
    console.page.keyboard.press("ArrowLeft")
    console.page.keyboard.press("ArrowLeft")

    # The new row appears above the selected one.
    disks["Disk 2"].rename(fleet.folder / "unmounted-2")
    expect(console.row("Disk 2").get_by_role("checkbox")).not_to_be_checked()
    expect(checkbox).to_be_checked()
    console.page.keyboard.type("availab")
    expect(search).to_have_value("unavailable")


def test_past_pages_show_former_names_read_only(empty_cluster, open_console):
    fleet = empty_cluster
    created = fleet.post("sites", name="Lisbon")["created"]["at"]
    # The control takes whole seconds.
    between = datetime.datetime.fromisoformat(created).replace(microsecond=0) + datetime.timedelta(seconds=1)
    console = open_console(fleet)
    console.menu("Sites")
    wait_for("the next second", lambda: datetime.datetime.now(datetime.UTC) > between + datetime.timedelta(seconds=1))
    fleet.patch("sites/1", name="Porto")
    expect(console.row("Porto")).to_be_visible()

    console.page.get_by_role("button", name="As of").click()
    # Playwright refuses a time that is not in the form to which the browser shortens it.
    console.page.get_by_label("Show this page as of").fill(f"{between:%Y-%m-%dT%H:%M:%S}".removesuffix(":00"))
    console.navigate(console.page.get_by_role("button", name="Show", exact=True))
    expect(console.main.locator(ACTIONS)).to_have_count(0)
    console.follow("Lisbon")
    expect(console.heading).to_have_text("Lisbon")
    expect(console.main).to_contain_text(f"As of {between:%Y-%m-%d %H:%M:%S} UTC, read-only.")
    expect(console.main).not_to_contain_text("Porto")
    expect(console.main.locator(ACTIONS)).to_have_count(0)

    console.follow("Back to the present")
    expect(console.heading).to_have_text("Porto")


def test_dialog_works_without_javascript(empty_cluster, open_console):
    console = open_console(empty_cluster, java_script_enabled=False)
    console.menu("Sites")
    console.follow("Add site")
    console.main.get_by_label("Name").fill("Lisbon")
    console.navigate(console.main.get_by_role("button", name="Preview"))
    expect(console.main.locator("#preview")).to_contain_text("Lisbon")
    assert site_names(empty_cluster) == []

    console.navigate(console.main.get_by_role("button", name="Add site"))
    expect(console.heading).to_have_text("Lisbon")
    assert site_names(empty_cluster) == ["Lisbon"]


def test_dialog_works_with_the_keyboard_alone(empty_cluster, open_console):
    empty_cluster.post("sites", name="Lisbon")
    console = open_console(empty_cluster)
    console.menu("Sites")
    keyboard, edit = console.page.keyboard, console.main.get_by_role("link", name="Edit")
    keyboard.press("j")
    with console.page.expect_event("load"):
        keyboard.press("Enter")
    # Skip to the content, and pass the link to the list.
    for key in ("Tab", "Enter", "Tab", "Tab"):
        keyboard.press(key)
    expect(edit).to_be_focused()

    keyboard.press("Enter")
    expect(console.dialog.get_by_label("Name")).to_be_focused()
    keyboard.press("Escape")
    expect(edit).to_be_focused()

    keyboard.press("Enter")
    expect(console.dialog.get_by_label("Name")).to_be_focused()
    keyboard.press("Control+a")
    keyboard.type("Porto")
    keyboard.press("Enter")
    expect(console.heading).to_have_text("Porto")
    expect(edit).to_be_focused()
    assert site_names(empty_cluster) == ["Porto"]


@pytest.mark.slow
def test_copied_command_makes_the_change(empty_cluster, open_console):
    name = "O'Neil's $HOME"
    console = open_console(empty_cluster, permissions=["clipboard-read", "clipboard-write"])
    console.menu("Sites")
    console.open_dialog("Add site")
    console.fill({"Name": name, "Expected latency": 25})
    expect(console.dialog.locator("#command")).to_contain_text("--expected-latency-ms 25")
    console.dialog.get_by_role("button", name="Copy command").click()

    program, *arguments = shlex.split(wait_for("the command", lambda: console.page.evaluate("navigator.clipboard.readText()")))
    assert program == "bursar"
    empty_cluster.cli(*arguments)
    [site] = empty_cluster.items("sites")
    assert (site["name"], site["expected_latency_ms"]) == (name, 25)
