"""Starts the nodes for the contract tests on loopback, and stops them after the tests."""

import processes
import pytest

pytest_plugins = ["tiers"]


class Node:
    """The API of a cluster, and an administrator's token for it."""

    def __init__(self, url, token):
        self.url = url
        self.token = token
        self.headers = {"Authorization": f"Bearer {token}"}


@pytest.fixture(scope="session")
def single_node(tmp_path_factory):
    """A cluster of one authority node without storage servers and channels, so that it never connects to an address from a request."""
    folder = tmp_path_factory.mktemp("node")
    data, log = folder / "data", folder / "log"
    url = f"http://{processes.init_node(data)}"
    settings = data / "bursar.toml"
    plain_http = settings.read_text().replace("plain_http_on_loopback = false", "plain_http_on_loopback = true")
    settings.write_text(plain_http)
    process = processes.run("authority", data, log)
    try:
        processes.wait_until_ready(url, process, log)
        yield Node(url, processes.claim(url, data))
    finally:
        process.terminate()
        process.wait()


@pytest.fixture(scope="session")
def fleet(tmp_path_factory):
    """The demo: three authority nodes, and two storage servers with one store point each."""
    with processes.demo(tmp_path_factory.mktemp("fleet") / "demo") as ready:
        yield Node(ready["url"], ready["token"])
