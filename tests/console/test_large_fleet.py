"""Load times with many store points. Runs only if BURSAR_TEST_STORE_POINTS is set."""

import statistics

import pytest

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
    times = {path: [load_ms(console, path) for _ in range(LOADS)] for path in [*menu, "/search?q=disk"]}
    with capsys.disabled():
        print(f"\n{'page':28} {'median':>9} {'maximum':>9}")
        for path, loads in times.items():
            print(f"{path:28} {statistics.median(loads):6.0f} ms {max(loads):6.0f} ms")
    assert [path for path, loads in times.items() if statistics.median(loads) > PAGE_MS_MAX] == []
