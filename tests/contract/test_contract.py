"""Checks that docs/openapi.json is valid, and that nodes respond as it specifies."""

import copy
import importlib
import json
import pathlib
import subprocess
import sys

import hypothesis
import openapi_spec_validator
import pytest
import schemathesis
from schemathesis import checks
from schemathesis.specs.openapi import checks as openapi_checks
from tiers import scaled

DOCUMENT_FILE = pathlib.Path(__file__).parents[2] / "docs" / "openapi.json"
DOCUMENT = json.loads(DOCUMENT_FILE.read_text())
CONFORMANCE = [
    checks.not_a_server_error,
    openapi_checks.status_code_conformance,
    openapi_checks.content_type_conformance,
    openapi_checks.response_headers_conformance,
    openapi_checks.response_schema_conformance,
]
EXAMPLES_PER_OPERATION = scaled(1, 10)
REQUEST_SECONDS = 15
# These reads respond with 409 for an archive that has no repository.
NEED_A_REPOSITORY = {"/api/v1/archives/{id}/credentials", "/api/v1/archives/{id}/restore-points"}
BACKUP_RECIPIENT = "age1dc2gft0ww5c6tarhmkzdt8lj8kyaj9uhdxz3u8ndcj62daf93gyqkzl7ge"


def without_default_responses(document):
    """A copy of the document without default responses, so that a status must be declared explicitly."""
    document = copy.deepcopy(document)
    for item in document["paths"].values():
        for operation in item.values():
            del operation["responses"]["default"]
    return document


SCHEMA = schemathesis.openapi.from_dict(without_default_responses(DOCUMENT))
# The coverage phase sends the boundary values of each parameter, which takes most of the time.
SCHEMA.config.phases.coverage.enabled = scaled(False, True)

# A node connects to the host of a channel or an identity provider, so generated requests must never create or change one.
WITH_HOSTS = ["/api/v1/channels", "/api/v1/identity-providers"]
assert all("post" in DOCUMENT["paths"][path] for path in WITH_HOSTS), "the exclusion must name the paths that create them"
GENERATED = SCHEMA.exclude(path_regex=f"^({'|'.join(WITH_HOSTS)})", method=["POST", "PUT", "PATCH"])


def test_document_is_valid():
    openapi_spec_validator.validate(DOCUMENT)


def replace_unsafe_values(case):
    """Changes generated requests that would revoke the test's own token or time out."""
    route = f"{case.method} {case.path}"
    if route == "DELETE /api/v1/tokens/{id}" and str(case.path_parameters["id"]).lstrip("+0") == "1":
        # The test uses token 1.
        case.path_parameters["id"] = 2
    if route == "GET /api/v1/events":
        # A stream that follows the events does not end.
        case.query = {**(case.query or {}), "follow": "false"}
    # With a timeout of a few milliseconds, 503 and 504 are correct responses.
    case.headers.pop("x-bursar-patience-ms", None)


@GENERATED.parametrize()
@hypothesis.settings(max_examples=EXAMPLES_PER_OPERATION, derandomize=True, database=None, deadline=None)
def test_generated_requests_get_declared_responses(case, single_node):
    replace_unsafe_values(case)
    case.call_and_validate(
        base_url=single_node.url, headers=single_node.headers, checks=CONFORMANCE, timeout=REQUEST_SECONDS
    )


def get(fleet, path, **parameters):
    """Reads from the fleet and checks the response against the document."""
    query = parameters.pop("query", {})
    case = SCHEMA[path]["GET"].Case(path_parameters=parameters, query=query)
    return case.call_and_validate(
        base_url=fleet.url, headers=fleet.headers, checks=CONFORMANCE, timeout=REQUEST_SECONDS
    )


def change(fleet, method, path, body, **parameters):
    """Changes the fleet, checks the response against the document, and returns its body."""
    case = SCHEMA[path][method].Case(path_parameters=parameters, body=body, media_type="application/json")
    response = case.call_and_validate(
        base_url=fleet.url, headers=fleet.headers, checks=CONFORMANCE, timeout=REQUEST_SECONDS
    )
    assert response.status_code in (200, 201), response.text
    return response.json()


@pytest.fixture(scope="session")
def archive(fleet):
    """An archive in the fleet, with a move and a drain, so that reads have one of each to show."""
    destination = get(fleet, "/api/v1/destinations").json()["items"][0]["id"]
    # The disk of a test machine can be almost full.
    change(fleet, "PATCH", "/api/v1/destinations/{id}", {"free_space": {"critical_percent": 0}}, id=destination)
    group = change(fleet, "POST", "/api/v1/device-groups", {"name": "contract"})["id"]
    key = "k" * 32
    change(fleet, "PUT", "/api/v1/device-groups/{id}/enrollment-key", {"key": key}, id=group)
    enrollment = {"key": key, "guid": "contract", "name": "contract", "platform": "Linux", "apps": [], "secret": "s" * 32}
    device = change(fleet, "POST", "/api/v1/devices/enroll", enrollment)["id"]
    placed = change(fleet, "POST", "/api/v1/archives", {"device": device, "destination": destination})
    home = placed["home"]["store_point"]
    target = next(each["id"] for each in get(fleet, "/api/v1/store-points").json()["items"] if each["id"] != home)
    change(fleet, "POST", "/api/v1/moves", {"archive": placed["id"], "to": target})
    change(fleet, "POST", "/api/v1/drains", {"store_point": home})
    return placed


@pytest.fixture(scope="session")
def mirrored(fleet, archive):
    """Two destinations that mirror each other, so that each has settings to show. The second has no room for the mirror."""
    first = archive["destination"]
    site = get(fleet, "/api/v1/destinations/{id}", id=first).json()["site"]
    second = change(fleet, "POST", "/api/v1/destinations", {"name": "contract mirror", "site": site})["id"]
    for each in get(fleet, "/api/v1/destinations").json()["items"]:
        settings = {"target": first if each["id"] == second else second, "window": {"from": "22:00", "to": "06:00"}}
        change(fleet, "PUT", "/api/v1/destinations/{id}/mirror", settings, id=each["id"])


@pytest.mark.usefixtures("mirrored")
def test_protection_gets_the_declared_response(fleet, archive):
    protection = get(fleet, "/api/v1/protection", query={"destination": archive["destination"]}).json()
    assert protection["archives"]["copying"] == 1
    assert [loss["cause"]["code"] for loss in protection["exposure"]["losses"]] == ["no_room"]


def test_ticket_gets_the_declared_response(fleet, archive):
    ticket = change(fleet, "POST", "/api/v1/archives/{id}/tickets", {"access": "restore"}, id=archive["guid"])
    assert ticket["archive"] == archive["id"]


@pytest.mark.usefixtures("mirrored")
@pytest.mark.parametrize("query", [{}, {"consistency": "stale"}, {"observed": "true"}], ids=str)
def test_reads_of_a_fleet_get_declared_responses(fleet, query):
    shown = 0
    for path, item in DOCUMENT["paths"].items():
        collection, _, rest = path.partition("/{id}")
        if "get" not in item or "{revision}" in path or path == "/api/v1/events":
            continue
        if {"device": []} in item["get"].get("security", []):
            assert get(fleet, path, name="app.deb").status_code == 401, "a token is not the credential of a device"
            continue
        declared = {parameter["name"] for parameter in item["get"].get("parameters", [])}
        taken = {name: value for name, value in query.items() if name in declared}
        if "recipients" in declared:
            taken["recipients"] = BACKUP_RECIPIENT
        if "devices" in declared:
            taken["devices"] = "1,2"
        if "permission" in declared:
            taken["permission"] = "site.read"
        if "{kind}" in path:
            assert get(fleet, path, kind="store_point_offline", query=taken).status_code == 200, path
            continue
        if "{id}" not in path:
            assert get(fleet, path, query=taken).status_code == 200, path
            continue
        for each in get(fleet, collection).json()["items"]:
            needs_repository = path in NEED_A_REPOSITORY and not each.get("repository")
            assert get(fleet, path, id=each["id"], query=taken).status_code == (409 if needs_repository else 200), path
            shown += 1
    assert shown > 10


@pytest.fixture(scope="session")
def client_package(tmp_path_factory):
    """The client package that openapi-python-client generates from the document."""
    folder = tmp_path_factory.mktemp("client")
    command = [sys.executable, "-m", "openapi_python_client", "generate", "--meta", "none"]
    command += ["--path", DOCUMENT_FILE, "--config", pathlib.Path(__file__).with_name("client.yml")]
    command += ["--output-path", folder / "bursar_client"]
    generated = subprocess.run(command, check=True, capture_output=True, text=True)
    sys.path.insert(0, str(folder))
    yield importlib.import_module("bursar_client"), generated.stdout + generated.stderr
    sys.path.remove(str(folder))


def call(name, **arguments):
    return importlib.import_module(f"bursar_client.api.{name}").sync_detailed(**arguments)


@pytest.fixture
def client(fleet, client_package):
    package, _ = client_package
    return package.AuthenticatedClient(base_url=fleet.url, token=fleet.token, raise_on_unexpected_status=True)


def test_client_is_generated_for_every_operation(client_package):
    _, output = client_package
    assert "WARNING" not in output, output


def test_generated_client_reads_and_changes_a_fleet(client):
    models = importlib.import_module("bursar_client.models")
    lists = {
        "servers.list_servers": 2,
        "store_points.list_store_points": 2,
        "destinations.list_destinations": 1,
        "cluster.list_members": 3,
        "operations.list_operations": 1,
    }
    for name, count in lists.items():
        # The client sends the default values of the document, and the server must accept them.
        assert len(call(name, client=client).parsed.items) >= count, name
    observed = call("servers.list_servers", client=client, observed=True, consistency=models.ListServersConsistency.STALE)
    assert len(observed.parsed.items) == 2

    body = models.CreateSite(name="Lyon", expected_latency_ms=4)
    preview = call("sites.create_site", client=client, body=body, dry_run=True)
    assert [event.kind for event in preview.parsed.events] == ["site.created"]
    made = call("sites.create_site", client=client, body=body)
    assert (made.status_code, made.parsed.name) == (201, "Lyon")

    read = call("sites.read_site", client=client, id=made.parsed.id)
    again = call("sites.read_site", client=client, id=made.parsed.id, if_none_match=read.headers["etag"])
    assert again.status_code == 304
    change = {"client": client, "id": made.parsed.id, "if_match": read.headers["etag"]}
    preview = call("sites.edit_site", body=models.EditSite(name="Brest"), dry_run=True, **change)
    assert isinstance(preview.parsed, models.DryRun)
    edited = call("sites.edit_site", body=models.EditSite(name="Brest"), **change)
    assert isinstance(edited.parsed, models.Site) and edited.parsed.name == "Brest"
    refused = call("sites.edit_site", body=models.EditSite(name="Lille"), **change)
    assert (refused.status_code, refused.parsed.code) == (412, "revision_mismatch")
