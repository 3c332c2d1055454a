"""The two tiers of the tests, as a pytest plugin. `BURSAR_TEST_SCALE` selects one: `quick`, the default, or `full`.

The quick tier has small sizes, omits the tests that are marked as `slow`, and has a time limit for each test.
"""

import os

import pytest

SCALE = os.environ.get("BURSAR_TEST_SCALE", "quick")
QUICK_SECONDS_MAX = 60


def scaled(quick, full):
    """The value for the current tier: a number of examples, pages or cases."""
    if SCALE not in ("quick", "full"):
        raise pytest.UsageError(f"BURSAR_TEST_SCALE is {SCALE!r}. Set it to `quick` or `full`")
    return quick if SCALE == "quick" else full


def pytest_configure(config):
    config.addinivalue_line("markers", "slow: runs only with BURSAR_TEST_SCALE=full")


def pytest_collection_modifyitems(config, items):
    if scaled(False, True):
        return
    config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("slow")])
    items[:] = [item for item in items if not item.get_closest_marker("slow")]
    for item in items:
        if not item.get_closest_marker("timeout"):
            # Fixtures do not count: the first test that needs a shared fleet would pay for it.
            item.add_marker(pytest.mark.timeout(QUICK_SECONDS_MAX, func_only=True))
