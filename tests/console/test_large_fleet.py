"""Load times in large fleets. Runs only if BURSAR_TEST_STORE_POINTS or BURSAR_TEST_DEVICES is set."""

import concurrent.futures
import statistics

import contents
import pytest
import requests

LOADS = 9
PAGE_MS_MAX = 300
# From the start of the navigation to the load event.
LOAD_MS = "performance.getEntriesByType('navigation')[0].loadEventStart"


def load_ms(console, path):
    assert console.goto(path).ok, path
    return console.page.evaluate(LOAD_MS)


@pytest.mark.timeout(0)
def test_store_points_open_quickly(large_fleet, open_console, capsys):
    console = open_console(large_fleet)
    menu = {}
    for entry in console.page.locator("#menu a").all_inner_texts():
        console.menu(entry)
        links = console.page.locator("#menu a[aria-current], #tabs a").all()
        menu |= dict.fromkeys(link.get_attribute("href").removeprefix("/console") for link in links)
    assert_open_quickly(console, [*menu, "/search?q=disk"], capsys)


@pytest.mark.timeout(0)
def test_devices_open_quickly_and_add_no_metrics(many_devices, fleet, open_console, capsys):
    def add(number):
        fleet.post("devices", name=f"laptop-{number}", destination=contents.MAIN)

    def series():
        lines = requests.get(f"{fleet.node.url}/metrics", timeout=60).text.splitlines()
        return [line for line in lines if not line.startswith(("#", "bursar_http_", "bursar_raft_"))]

    add(0)
    before = len(series())
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        list(pool.map(add, range(1, many_devices)))
    assert f'bursar_devices{{state="never_backed_up"}} {many_devices}' in series()
    assert len(series()) == before
    assert_open_quickly(open_console(fleet), ["/", "/devices", "/devices?filter=state=overdue"], capsys)


def assert_open_quickly(console, paths, capsys):
    times = {path: [load_ms(console, path) for _ in range(LOADS)] for path in paths}
    with capsys.disabled():
        print(f"\n{'page':28} {'median':>9} {'maximum':>9}")
        for path, loads in times.items():
            print(f"{path:28} {statistics.median(loads):6.0f} ms {max(loads):6.0f} ms")
    assert [path for path, loads in times.items() if statistics.median(loads) > PAGE_MS_MAX] == []
