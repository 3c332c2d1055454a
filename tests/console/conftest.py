"""The fleets and the browser of the tests. A fleet that a module shares must not be changed."""

import os
import pathlib
import shutil
import subprocess

import contents
import fleet as fleets
import pytest
from console import Console
from playwright.sync_api import expect, sync_playwright
from receivers import Receivers

pytest_plugins = ["tiers"]

ROOT = pathlib.Path(__file__).parents[2]
TIMEOUT_MS = 30_000


def pytest_configure(config):
    config.addinivalue_line("markers", "screenshots: saves screenshots, for scripts/console-tests --screenshots")


@pytest.fixture
def empty_cluster(tmp_path):
    """One node with TLS, as after an installation."""
    with fleets.single_node(tmp_path) as fleet:
        yield fleet


@pytest.fixture
def fleet(tmp_path):
    """The demo: three authority nodes, and two storage servers with one store point each."""
    with fleets.demo(tmp_path) as fleet:
        yield fleet


@pytest.fixture
def sample_fleet(tmp_path, monkeypatch):
    """The demo as `make run` starts it: three devices with backups, and their mirrors at a second site."""
    restic = subprocess.run([ROOT / "scripts/setup", "restic"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    monkeypatch.setenv("PATH", restic, prepend=os.pathsep)
    with fleets.demo(tmp_path, options=["--sample"]) as fleet:
        for archive in fleet.items("archives"):
            contents.wait_for_backup(fleet, archive["id"])
        yield fleet


@pytest.fixture
def receivers():
    with Receivers() as receivers:
        yield receivers


@pytest.fixture(scope="module")
def ordinary_fleet(tmp_path_factory):
    """The demo with objects of every kind."""
    with Receivers() as receivers, fleets.demo(tmp_path_factory.mktemp("ordinary"), storage_servers=3) as fleet:
        contents.fill_ordinary(fleet, receivers)
        contents.add_archives(fleet)
        yield fleet


@pytest.fixture(scope="module")
def large_fleet(tmp_path_factory):
    """The demo with many store points."""
    store_points = int(os.environ.get("BURSAR_TEST_STORE_POINTS") or pytest.skip("BURSAR_TEST_STORE_POINTS is not set"))
    with fleets.demo(tmp_path_factory.mktemp("large")) as fleet:
        contents.fill_large(fleet, store_points)
        yield fleet


@pytest.fixture
def many_devices():
    return int(os.environ.get("BURSAR_TEST_DEVICES") or pytest.skip("BURSAR_TEST_DEVICES is not set"))


@pytest.fixture
def any_fleet(request):
    """The fleet whose name is the parameter."""
    return request.getfixturevalue(request.param)


@pytest.fixture(scope="session")
def browser():
    chromium = shutil.which("chromium") or pytest.fail("cannot find chromium on PATH. Run scripts/setup console")
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium, args=["--disable-gpu", "--disable-quic"])


@pytest.fixture
def open_console(browser, request):
    """Opens the console of a fleet, and signs in unless `user` is None. Further options are those of a Playwright context.

    The test fails if the browser reports an error that was not declared with `allow_errors`.
    """
    # Fixtures end in reverse order, and an open page reports errors when its fleet stops.
    for name in {"empty_cluster", "fleet", "sample_fleet", "any_fleet"}.intersection(request.fixturenames):
        request.getfixturevalue(name)
    consoles = []

    def open_console(fleet, user=fleets.USER, node=None, **options):
        consoles.append(console := Console(browser, fleet, node or fleet.node, **options))
        if user:
            console.sign_in(user)
        return console

    yield open_console
    errors = [error for console in consoles for error in console.close()]
    if errors:
        pytest.fail("\n".join(["the browser reported errors:", *dict.fromkeys(errors)]), pytrace=False)
