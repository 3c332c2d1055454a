"""Starts the nodes for the contract tests on loopback, and stops them after the tests."""

import json
import os
import pathlib
import socket
import subprocess
import time

import pytest
import requests

ROOT = pathlib.Path(__file__).parents[2]
BURSAR = ROOT / os.environ["BURSAR"]
START_SECONDS = 60


class Node:
    """The API of a cluster, and an administrator's token for it."""

    def __init__(self, url, token):
        self.url = url
        self.token = token
        self.headers = {"Authorization": f"Bearer {token}"}


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


def wait_until_ready(url, process, log):
    deadline = time.monotonic() + START_SECONDS
    while time.monotonic() < deadline and process.poll() is None:
        try:
            if requests.get(f"{url}/readyz", timeout=1).ok:
                return
        except requests.RequestException:
            pass
        time.sleep(0.05)
    pytest.fail(f"the authority node at {url} does not become ready:\n{log.read_text()[-4000:]}")


@pytest.fixture(scope="session")
def single_node(tmp_path_factory):
    """A cluster of one authority node without storage servers and channels, so that it never connects to an address from a request."""
    folder = tmp_path_factory.mktemp("node")
    data, log = folder / "data", folder / "log"
    peer, api, control = (f"127.0.0.1:{port}" for port in free_ports(3))
    init = [BURSAR, "authority", "init", "--dir", data]
    for port, address in {"peer": peer, "api": api, "control": control}.items():
        init += [f"--{port}-address", address, f"--listen-{port}", address]
    subprocess.run(init, check=True, stdout=subprocess.DEVNULL)
    settings = data / "bursar.toml"
    plain_http = settings.read_text().replace("plain_http_on_loopback = false", "plain_http_on_loopback = true")
    settings.write_text(plain_http)
    with log.open("w") as output:
        process = subprocess.Popen([BURSAR, "authority", "run", "--dir", data], stdout=output, stderr=output)
    try:
        url = f"http://{api}"
        wait_until_ready(url, process, log)
        claim = {"name": "contract", "setup_secret": (data / "setup-secret").read_text()}
        issued = requests.post(f"{url}/api/v1/tokens", json=claim, timeout=10)
        issued.raise_for_status()
        yield Node(url, issued.json()["secret"])
    finally:
        process.terminate()
        process.wait()


@pytest.fixture(scope="session")
def fleet(tmp_path_factory):
    """The demo: three authority nodes, and two storage servers with one store point each."""
    folder = tmp_path_factory.mktemp("fleet") / "demo"
    try:
        start = [BURSAR, "demo", "--json", "--ports", "auto", "--storage-servers", "2", "--dir", folder]
        started = subprocess.run(start, check=True, stdout=subprocess.PIPE, text=True)
        ready = json.loads(started.stdout)
        yield Node(ready["url"], ready["token"])
    finally:
        subprocess.run([BURSAR, "demo", "--stop", "--dir", folder], check=False, stdout=subprocess.DEVNULL)
