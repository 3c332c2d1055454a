"""Starts Bursar processes on loopback, for the contract tests and the browser tests."""

import contextlib
import json
import os
import pathlib
import socket
import subprocess
import time

import requests

ROOT = pathlib.Path(__file__).parents[2]
BURSAR = ROOT / os.environ["BURSAR"]
TIMEOUT_SECONDS = 60
POLL_SECONDS = 0.05


def wait_for(what, probe, timeout=TIMEOUT_SECONDS):
    """Returns the first result of `probe` that is true."""
    deadline = time.monotonic() + timeout
    while not (result := probe()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(POLL_SECONDS)
    return result


def free_addresses(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return [f"127.0.0.1:{port}" for port in ports]


def is_listening(address):
    host, port = address.split(":")
    with socket.socket() as client:
        return client.connect_ex((host, int(port))) == 0


def init_node(data):
    """Initialises the first node of a cluster, and returns the address of its API."""
    addresses = dict(zip(["peer", "api", "control"], free_addresses(3)))
    init = [BURSAR, "authority", "init", "--dir", data]
    for port, address in addresses.items():
        init += [f"--{port}-address", address, f"--listen-{port}", address]
    subprocess.run(init, check=True, stdout=subprocess.DEVNULL)
    return addresses["api"]


def run(role, data, log):
    """Starts an `authority` or a `storage-server`."""
    with log.open("a") as output:
        return subprocess.Popen([BURSAR, role, "run", "--dir", data], stdout=output, stderr=output)


def wait_until_ready(url, process, log, ca_file=None):
    def is_ready():
        assert process.poll() is None, f"the authority node at {url} has exited:\n{log.read_text()[-4000:]}"
        with contextlib.suppress(requests.RequestException):
            return requests.get(f"{url}/readyz", timeout=1, verify=ca_file).ok

    wait_for(f"the authority node at {url}, which logs to {log}", is_ready)


def claim(url, data, ca_file=None):
    """Returns the first token of a new cluster."""
    body = {"name": "tests", "setup_secret": (data / "setup-secret").read_text()}
    issued = requests.post(f"{url}/api/v1/tokens", json=body, timeout=TIMEOUT_SECONDS, verify=ca_file)
    issued.raise_for_status()
    return issued.json()["secret"]


@contextlib.contextmanager
def demo(folder, storage_servers=2, options=()):
    """Runs three authority nodes, and storage servers with one store point each. Yields the output of `bursar demo --json`."""
    try:
        start = [BURSAR, "demo", "--json", "--ports", "auto", "--storage-servers", str(storage_servers), "--dir", folder, *options]
        yield json.loads(subprocess.run(start, check=True, stdout=subprocess.PIPE).stdout)
    finally:
        subprocess.run([BURSAR, "demo", "--stop", "--dir", folder], check=False, stdout=subprocess.DEVNULL)
