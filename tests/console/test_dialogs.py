"""Each dialog makes the same change as the command that it shows. The dialogs are used as plain forms, without a browser."""

import base64
import collections
import dataclasses
import html.parser
import io
import json
import pathlib
import re
import shlex
import shutil
import tarfile
import time
import unittest.mock
import urllib.parse
from collections.abc import Sequence

import contents
import fleet as fleets
import pytest
import requests
from contents import DUBLIN, FRANKFURT, HELP_DESK, MAIN, SITE_OPERATOR
from processes import TIMEOUT_SECONDS, free_addresses, wait_for
from releases import ReleaseKey, create_release

PAGES = pathlib.Path(__file__).parents[2] / "clients/console/src/pages"
WITHOUT_CASE = {
    "rotate-key": "it has no fields, and the nodes add events with random keys in the background",
    "change-password": "has no dry run, and the command changes the password of its own user",
    "record-backup": "shows no command: `bursar cluster backup` records its own backup",
    "remove-second-factor": "it has no fields, and test_second_factor.py uses it",
    "test-channel": "has no dry run, and records no event",
}

TEXT = """-a "b"  O'Neil $(c) \\ é"""
NOTES = f"{TEXT}\nsecond line"
SECRET = """-"it's"$(a)\\secret-of-32-characters"""
CLOCK_TOLERANCE_MS = 120_000
# The field whose value belongs into the file that an option names.
FILE_OPTIONS = {
    "--file": "connection_string",
    "--password-file": "password",
    "--secret-file": "secret",
    "--client-secret-file": "client_secret",
    "--device-client-secret-file": "device_client_secret",
    "--routing-key-file": "routing_key",
    "--authorization-file": "authorization",
    "--server-ca-file": "ca_certificate",
    "--device-ca-file": "ca_certificate",
}


@dataclasses.dataclass
class Case:
    """`values` has the fields by their pointers: a text, number, boolean, list or file, or a function of the current values."""

    path: str
    values: dict = dataclasses.field(default_factory=dict)
    # The keys in the data of the events whose values depend on the clock, and those that are random.
    clock: Sequence = ()
    random: Sequence = ()
    # The problem code, if the fleet cannot reach a state that allows the change. Both must then be refused in the same words.
    refused: str = None


def storage_cases(fleet):
    yield Case("add-site", {"name": TEXT, "expected_latency_ms": 7})
    yield Case("edit-site?id=5", {"name": f"{TEXT} 2", "expected_latency_ms": 0})
    yield Case("remove-site?id=5")

    def destination(number, is_on, window, rate):
        balancing = {"enabled": is_on, "allowed_variance_percent": number, "window": window, "rate_bytes_per_second": rate}
        values = {"name": f"{TEXT} {number}", "description": NOTES * (not is_on), "offered": is_on, "site": 1 + is_on}
        values |= {"free_space/warning_percent": number + 20, "free_space/critical_percent": number + 1}
        return values | {f"balancing/{name}": value for name, value in {**balancing, "concurrency": number}.items()}

    yield Case("add-destination", destination(7, False, "22:00-06:00", "1.5 MiB"))
    yield Case("edit-destination?id=5", destination(8, True, "", ""))
    yield Case("remove-destination?id=5")

    store_point = {"server": 3, "name": TEXT, "path": fleet.new_disk(TEXT), "notes": NOTES, "quota_bytes": "1.5 TB"}
    yield Case("add-store-point", store_point)
    added = max(each["id"] for each in fleet.items("store-points"))
    fleet.wait_for_state(f"store-points/{added}", "online")
    switches = dict.fromkeys(["accepting_data", "accepting_new_archives", "balancing"], False)
    yield Case(f"edit-store-point?id={added}", {"name": f"{TEXT} 2", "notes": "", "quota_bytes": "", **switches})
    for verb in ("drain", "activate", "drain", "remove"):
        yield Case(f"{verb}-store-point?id={added}")


def server_cases(fleet):
    yield Case("maintain-server?id=3", {"for_seconds": "90 min", "reason": NOTES}, clock=["until"])
    yield Case("maintain-server?id=3", {"until": time.strftime("%Y-%m-%d %H:%M", time.gmtime(time.time() + 24 * 3600))})
    for verb in ("activate", "drain", "activate"):
        yield Case(f"{verb}-server?id=3")
    yield Case("add-server", {"connection_string": fleet.start_server("new"), "destination": 4, "name": TEXT})
    fleet.wait_for_state("servers/4", "online")
    address = fleet.get("servers/4")["primary_address"]
    addresses = {"primary_address": address.replace("127.0.0.1", "localhost"), "secondary_address": address}
    yield Case("edit-server?id=4", {"name": f"{TEXT} 2", **addresses})
    yield Case("edit-server?id=4", {"primary_address": address, "secondary_address": ""})
    yield Case("drain-server?id=4")
    yield Case("remove-server?id=4")
    fleet.wait_for_state("servers/2", "offline")
    yield Case("replace-server?id=2", {"connection_string": fleet.start_server("spare")})
    fleet.wait_for_state("servers/2", "online")


def alert_cases(fleet, receivers):
    yield Case("unmute-alerts?id=3")
    yield Case("mute-alerts?id=1&id=3", {"for_seconds": "90m"}, clock=["until"])
    yield Case("acknowledge-alerts?id=1", {"note": NOTES})
    yield Case("acknowledge-matching-alerts", {"filter": "kind=store_point_offline", "note": NOTES})
    switches = dict.fromkeys(["overview", "email", "webhook"], toggle("on"))
    durations = {"delay_ms": "7m", "reminder_ms": "3h", "threshold_ms": "11s"}
    yield Case("edit-alert-settings?kind=clock_skew", {"severity": "critical", **switches, **durations})
    yield Case("reset-alert-settings?kind=clock_skew")
    yield Case("edit-notification-settings", {"enabled": False, "base_url": fleet.node.url})
    yield Case("edit-notification-settings", {"base_url": ""})

    # A dialog trims its texts, and the command takes a file as it is.
    common = {"enabled": False, "ca_certificate": fleet.get("cluster/certificates")["ca_certificate"].strip()}
    mail = {**receivers.mail_server, "security": "tls", "user": TEXT, "password": f" {SECRET} "}
    mail |= {"roles": [SITE_OPERATOR, HELP_DESK], "addresses": "-o'neil@example.com\nb@example.com"}

    def oauth(number):
        client = {"oauth_token_url": f"https://localhost/{number}", "oauth_client_id": f"{TEXT} {number}"}
        return client | {"oauth_scope": f"-scope-{number}", "proxy": f"http://localhost:{number}"}

    yield Case("add-mail-channel", {"name": TEXT, **mail, **oauth(1), **common})
    mail = {"host": "localhost", "security": "starttls", "user": "b", "password": SECRET, "from": "c@example.com", "roles": []}
    yield Case("edit-channel?id=4", {"name": f"{TEXT} 2", "addresses": "d@example.com", "ca_certificate": "", **mail, **oauth(2)})
    other_port = urllib.parse.urlsplit(receivers.webhook["url"]).port
    yield Case("edit-channel?id=4", {"user": "", "oauth_token_url": "", "addresses": "", "roles": [HELP_DESK], "port": other_port})
    webhook = {"url": f"{receivers.webhook['url']}?a=1&b='2'", "secret": SECRET}
    yield Case("set-weekly-report?id=4")
    yield Case("set-weekly-report?id=4")
    yield Case("add-webhook-channel", {"name": TEXT, **webhook, **common})
    yield Case("edit-channel?id=5", {**receivers.webhook, "enabled": True})
    pager = {"format": "pagerduty", "routing_key": "a" * 32, "authorization": "Bearer -a'b", "proxy": "http://localhost:1"}
    yield Case("edit-channel?id=5", {**receivers.webhook, **pager, "enabled": False})
    yield Case("remove-channel?id=5")
    yield Case("add-webhook-channel", {"name": "Pager", "url": receivers.webhook["url"], **pager, "enabled": False})
    yield Case("add-webhook-channel", {"name": "Heartbeat", "heartbeat_seconds": "5m", **receivers.webhook})


def access_cases():
    yield Case("add-role", {"name": TEXT, "description": TEXT, "copy_of": HELP_DESK})
    permissions = {"permissions": toggle("alert.read", "user.edit"), "groups": ["alert", "site"]}
    yield Case(f"copy-role?id={HELP_DESK}", {"name": f"{TEXT} 2", "description": TEXT, **permissions})
    yield Case("edit-role?id=8", {"name": f"{TEXT} 3", "description": NOTES, **permissions})
    yield Case("remove-role?id=8")

    def grant(number, role, scope):
        return {f"grants/{number}/role": role, f"grants/{number}/scope": scope}

    user = {"name": "-o'neil", "email": "-o'neil@example.com", "password": f" {SECRET} "}
    yield Case("add-user", user | grant(1, SITE_OPERATOR, f"site:{DUBLIN}"))
    yield Case("edit-user?id=6", {"name": TEXT, "email": ""})
    yield Case("set-password?id=6", {"password": SECRET})
    yield Case("grant-role?id=6", grant(1, HELP_DESK, f"destination:{MAIN}"))
    yield Case(f"revoke-role?id=6&grant={SITE_OPERATOR}@site:{DUBLIN}")
    for verb in ("disable", "enable", "remove"):
        yield Case(f"{verb}-user?id=6")
    grants = grant(1, HELP_DESK, f"site:{FRANKFURT}") | grant(2, SITE_OPERATOR, f"destination:{MAIN}")
    grants |= grant(3, 9, "site:3") | grant(4, 5, "site:4")
    yield Case("issue-token", {"name": TEXT, "expires_at": "2099-05-17 08:30", "service": True, **grants})
    yield Case("revoke-token?id=2")


def sign_in_cases(fleet):
    def provider(number):
        texts = {name: f"{TEXT} {number}" for name in ("name", "client_id", "device_client_id", "name_claim", "groups_claim")}
        secrets = {"client_secret": SECRET, "device_client_secret": SECRET, "proxy": f"http://proxy.invalid:{number}"}
        lists = {"scope": f"email scope-{number}", "parameters": f"prompt=consent\nnumber={number}"}
        others = {"issuer": f"https://{number}.invalid/", "confirmation_seconds": f"{number}h", "enabled": number == 2}
        newer = {"client_authentication": "post" if number == 1 else "basic", "trusts_unverified_email": number == 1}
        return texts | secrets | lists | others | newer

    yield Case("add-identity-provider", provider(1) | {"ca_certificate": (fleet.nodes[0].directory / "ca.crt").read_text().strip()})
    yield Case("edit-identity-provider?id=2", provider(2) | {"ca_certificate": ""})
    yield Case("edit-identity-provider?id=2", {"device_client_id": "", "parameters": ""})
    yield Case("map-group?id=2", {"groups": TEXT, "grants/1/role": HELP_DESK, "grants/1/scope": f"site:{DUBLIN}"})
    yield Case(f"unmap-group?id=2&group={urllib.parse.quote(TEXT)}&grant={HELP_DESK}@site:{DUBLIN}")
    yield Case("remove-identity-provider?id=2")
    for is_required in (True, False):
        yield Case("set-sign-in-policy", {"requires_second_factor": is_required})


def device_cases(fleet):
    def group(number, is_automatic, window):
        rules = {"automatic": is_automatic, "waves": f"{number}, 40, 100", "wave_seconds": f"{number}h", "window": window}
        rules |= {"parallel": number, "failure_percent": number + 20}
        return {"name": f"{TEXT} {number}"} | {f"upgrade_rules/{name}": value for name, value in rules.items()}

    yield Case("add-device-group", group(7, toggle("on"), "22:00-06:00"))
    yield Case("edit-device-group?id=3", group(8, toggle("on"), "always"))
    yield Case("create-enrollment-file?id=3", {"urls": fleet.node.url})
    yield Case("edit-device?id=2", {"name": TEXT, "group": 3})
    yield Case("upgrade-devices?id=3", {"release": 3, "test_device": 2})
    yield Case("pause-device-upgrade?id=3")
    yield Case("resume-device-upgrade?id=3")
    yield Case("replace-device-secret?id=1")
    yield Case("revoke-device-secret?id=3")
    yield Case("remove-device?id=2")
    yield Case("remove-device-group?id=3")


def upgrade_cases(fleet):
    def wait_for_failure(id):
        """The release has no real program. Until all machines have noticed, a dry run and the change after it may differ."""

        def has_failed():
            upgrade = fleet.get(f"upgrades/{id}")
            return upgrade["paused"] and all(row["step"]["state"] != "preparing" for row in upgrade["machines"])

        wait_for("the failure of the upgrade", has_failed)

    key = ReleaseKey()
    yield Case("add-release-key", {"name": TEXT, "public_key": f"untrusted comment: {TEXT}\n{key.public_key}"})
    manifest = create_release(fleet, key, "9.2.0", notes=NOTES)
    for file in manifest.parent.iterdir():
        (fleet.folder / file.name).symlink_to(file)
    yield Case("add-release", {"manifest": manifest, "signature": manifest.with_suffix(".json.minisig")})

    options = {"options/parallel": 2, "options/pause_seconds": "90s", "options/finalize_after_seconds": "2d"}
    checks = "nodes_respond fault_tolerance waiting_period no_critical_alert disk_space server_online self_managed ok_to_stop"
    reasons = {f"accept_reasons/{check}": f"{TEXT}={check}" for check in f"{checks} device_compatible backup".split()}
    yield Case("start-upgrade", {"release": 2, "exclude": [1, 2], "exclude_reason": f"{TEXT}=", **options, **reasons})
    wait_for_failure(2)
    yield Case("abort-upgrade?id=2")
    wait_for("the end of the upgrade", lambda: fleet.get("upgrades/2")["phase"] == "reverted")
    yield Case("start-upgrade", reasons | {"release": 2, "accept_reasons/disk_space": "", "accept_reasons/self_managed": ""})
    wait_for_failure(3)
    yield Case("exclude-from-upgrade?id=3", {"server": 1, "reason": TEXT})
    yield Case("accept-upgrade-check?id=3", {"check": "disk_space", "reason": TEXT})
    yield Case("finalize-upgrade?id=3", refused="wrong_phase")
    yield Case("pause-upgrade?id=3")
    yield Case("resume-upgrade?id=3")
    wait_for_failure(3)
    yield Case("abort-upgrade?id=3")
    wait_for("the end of the upgrade", lambda: fleet.get("upgrades/3")["phase"] == "reverted")
    yield Case("withdraw-release?id=4", {"reason": TEXT})
    yield Case("remove-release-key?id=2")


def settings_cases(fleet):
    yield Case("edit-provider", {"provider": NOTES})
    yield Case("edit-provider", {"provider": ""})
    yield Case("edit-retention", {"max_age_seconds": "90d", "max_bytes": "10 GiB"})
    yield Case("edit-retention", {"max_bytes": ""})
    yield Case("edit-retention", {"max_age_seconds": ""})
    yield Case("raise-level", refused="level_unsupported")

    yield Case("configure-backups", {"directory": ""})
    yield Case("turn-off-backups")
    backups = {"recipients": contents.BACKUP_RECIPIENT, "directory": fleet.new_disk(f"{TEXT} backups"), "keep": 3}
    yield Case("configure-backups", {"interval_seconds": "36h", "verify_interval_seconds": "0", **backups})


def member_cases(fleet):
    yield Case("invite-member", {"expires_in_seconds": "90m", "name": TEXT, "site": DUBLIN, "non_voting": True}, clock=["expires_at"])
    yield Case("revoke-invitation?id=4")
    yield Case("invite-server", {"destination": MAIN, "name": TEXT, "expires_in_seconds": "90m"}, clock=["expires_at"])
    yield Case("revoke-server-invitation?id=5")
    yield Case("edit-member?id=3", {"name": TEXT, "site": FRANKFURT})
    yield Case("edit-member?id=3", {"name": "", "site": ""})
    yield Case("leader-sites", {"sites": [FRANKFURT, DUBLIN]})
    yield Case("leader-sites", {"sites": []})

    # The operation that adds a node cannot end while the node is not running.
    join = ["authority", "join", "--dir", "node-4", "--token-file", "join-token"]
    for port, address in zip(["peer", "api", "control"], free_addresses(3)):
        join += [f"--{port}-address", address, f"--listen-{port}", address]
    fleet.cli("cluster", "invite", "--out", "join-token")
    fleet.cli(*join)
    yield Case(f"cancel-operation?id={max(operation['id'] for operation in fleet.items('operations'))}")
    wait_for("the cancellation", lambda: not fleet.get("status")["counts"]["operations_running"])
    yield Case("remove-member?id=3")
    wait_for("the removal", lambda: not fleet.get("status")["counts"]["operations_running"])


def archive_cases(fleet):
    """The leftover copy of the first move keeps the drains of its store point and server running, with nothing to move."""
    contents.prepare_for_archives(fleet)
    contents.enroll_devices(fleet, {TEXT: "0.0.9"})
    # With a single choice, a dialog selects it, and no case could change the field.
    fleet.post("destinations", name="Other", site=DUBLIN)
    fleet.wait_for_state(f"store-points/{contents.add_store_point(fleet, 1, 'Spare')}", "online")

    policy = {"cold_days": 30, "expired_days": 7, "cleanup_delay_seconds": "2h", "move_timeout_seconds": "20m"}
    yield Case(f"edit-archive-policy?id={MAIN}", policy)
    yield Case("place-archive?id=1", {"destination": MAIN}, random=["copy"])
    home = contents.wait_for_archive(fleet, 1)["home"]
    source, server = home["store_point"], home["server"]
    target = next(each for each in fleet.items("store-points") if each["server"] != server)
    yield Case("move-archive?id=1", {"to": target["id"]}, random=["generation"])
    assert contents.wait_for_archive(fleet, 1)["home"]["store_point"] == target["id"]

    yield Case(f"retire-store-point?id={source}")
    yield Case(f"replace-store-point?id={source}", {"successor_store_point": target["id"]})
    yield Case("cancel-drain?id=1")
    yield Case(f"retire-server?id={server}", {"successor_server": target["server"]})
    yield Case("cancel-drain?id=2")

    # The move cannot proceed without its target, which counts as online for a few more seconds.
    next(each for each in fleet.servers if each.id == server).kill()
    yield Case(f"cancel-move?id={fleet.post('moves', archive=1, to=source)['id']}")
    yield Case("deactivate-device?id=1", clock=["until"])
    yield Case("reactivate-device?id=1")
    fleet.wait_for_state(f"servers/{server}", "offline")
    yield Case(f"abandon-store-point?id={source}")
    fleet.post("devices/1/deactivate")
    yield Case("purge-archive?id=1")


def adoption_cases(fleet):
    def directory_of(store_point):
        row = fleet.get(f"store-points/{store_point}")
        return pathlib.Path(row["path"]) / row["directory"]

    contents.prepare_for_archives(fleet)
    group = contents.enroll_devices(fleet, {"first": "0.0.9", "second": "0.0.9"})
    fleet.post("archives", device=1, destination=MAIN)
    home = contents.wait_for_archive(fleet, 1)["home"]
    # A survey ignores empty copies.
    (fleet.folder / "object").write_text("contents")
    fleet.cli("archive", "put", 1, "object")
    directory = directory_of(home["store_point"])
    for guid in ("a" * 32, "b" * 32):
        shutil.copytree(directory / home["directory"], directory / f"{guid}.{home['directory'].partition('.')[2]}")

    target = next(each["id"] for each in fleet.items("store-points") if each["id"] != home["store_point"])
    move = fleet.post("moves", archive=1, to=target)["id"]
    assert contents.wait_for_archive(fleet, 1)["home"]["store_point"] == target
    yield Case(f"adopt-leftover-copy?id={move}", random=["generation"])
    wait_for("the unknown copies", lambda: len(fleet.items("unknown-copies")) == 2, timeout=2 * TIMEOUT_SECONDS)
    yield Case("adopt-unknown-copy?id=1", {"device": 2}, random=["generation"])
    yield Case("adopt-unknown-copy?id=2", {"device_group": group}, random=["generation"])

    spare = contents.add_store_point(fleet, 1, "Spare")
    fleet.wait_for_state(f"store-points/{spare}", "online")
    former = directory_of(spare)
    returned = former.rename(pathlib.Path(fleet.new_disk(TEXT)) / former.name)
    fleet.wait_for_state(f"store-points/{spare}", "offline")
    fleet.post(f"store-points/{spare}/abandon")
    yield Case("attach-store-point", {"server": 2, "name": TEXT, "directory": returned.as_posix()})


def repository_cases(fleet):
    contents.prepare_for_archives(fleet)
    other = fleet.post("destinations", name="Other", site=DUBLIN)["id"]
    group = fleet.post("device-groups", name="Laptops")["id"]
    certificate = fleet.get("cluster/certificates")["ca_certificate"].strip()
    settings = {"address": "localhost:4286", "trash_seconds": "7d", "ca_certificate": certificate}
    yield Case(f"edit-restic-settings?id={MAIN}", settings)
    yield Case(f"edit-restic-settings?id={MAIN}", {"address": ""})
    yield Case(f"edit-restore-points?id={MAIN}", {"weeks": 9, "months": 12})
    yield Case(f"edit-trash-lock?id={other}", {"locked": True})
    yield Case(f"edit-backup-policy?id={group}", {"quota_bytes": "5 GB", "warning_seconds": "2d", "critical_seconds": "9d"})

    # Reports of the server move the cursors between the dry run and the change.
    issued = {"clock": ["issued_at"], "random": ["guid", "copy", "name", "secret", "issued", "requested", "terms"]}
    kit = {"kit/schedule": "manual", "kit/paths": "/home\n/srv/two words", "kit/keep": "all"}
    yield Case("add-device", {"name": TEXT, "destination": MAIN, "group": group, "access": "append", **kit}, **issued)
    contents.wait_for_archive(fleet, 1)
    earlier = time.strftime("%Y-%m-%d %H:%M", time.gmtime(time.time() - 60))
    yield Case("issue-credential?id=1", {"destination": MAIN, "access": "restore", "at": earlier, **kit}, **issued)
    yield Case("revoke-credential?id=1", {"credential": 2}, **issued)
    yield Case("restore-device?id=1", {"destination": MAIN, "mirror": False, "at": earlier}, **issued)
    yield Case("set-archive-quota?id=1", {"quota_inherited": False, "quota_bytes": "1 GB"}, **issued)

    contents.delete_all_backups(fleet, device=1)
    yield Case("accept-deletions?id=1", **issued)
    yield Case("empty-trash?id=1", **issued)
    contents.lose_pack(fleet, device=1)
    yield Case("accept-loss?id=1", {"without_other_copy": True}, **issued)
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1))
    wait_for("the next second", lambda: time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()) >= now)
    yield Case("roll-back-archive?id=1", {"to": now}, **issued)

    # The former certificate authority stays only if a device has a credential.
    fleet.post("devices", name="second", destination=MAIN)
    fleet.api("POST", "cluster/certificates/rotate-ca", json={})
    wait_for("the new certificates", lambda: count_former_certificates(fleet) == 0, timeout=2 * TIMEOUT_SECONDS)
    fleet.api("POST", "cluster/certificates/retire-ca", json={})
    yield Case("retire-device-ca")
    fleet.post("devices/1/deactivate")
    yield Case("purge-archive-without-delay?id=1")


def mirror_cases(fleet):
    offsite = contents.add_offsite(fleet)
    fleet.post("destinations", name="Other", site=DUBLIN)
    settings = {"rate_bytes_per_second": "1.5 MiB", "window": "22:00-06:00", "lag_limit_seconds": "6h"}
    yield Case(f"edit-mirror?id={MAIN}", {"target": offsite, **settings})
    yield Case(f"edit-mirror?id={MAIN}", {"rate_bytes_per_second": "", "window": ""})

    credentials = [fleet.post("devices", name=name, destination=MAIN) for name in ("first", "second")]
    archives = [credential["archive"] for credential in credentials]
    for archive in archives:
        contents.wait_for_mirror(fleet, archive["id"])
    issued = {"clock": ["issued_at"], "random": ["guid", "copy", "secret", "issued", "terms", "link"]}
    yield Case("issue-credential?id=1", {"destination": MAIN, "access": "restore", "mirror": True}, **issued)
    yield Case("restore-device?id=1", {"mirror": True}, **issued)
    # The dialog begins with the destination of the newest archive.
    twice = fleet.post("devices", name="twice", destination=MAIN)["archive"]
    contents.wait_for_mirror(fleet, twice["id"])
    contents.wait_for_archive(fleet, fleet.post(f"devices/{twice['device']}/credentials", destination=offsite)["archive"]["id"])
    yield Case(f"restore-device?id={twice['device']}", {"destination": MAIN}, **issued)

    spare = contents.add_store_point(fleet, 1, "Spare")
    fleet.wait_for_state(f"store-points/{spare}", "online")
    for store_point in {archive["home"]["store_point"] for archive in archives}:
        contents.lose_disk(fleet, store_point)
    yield Case(f"promote-archive?id={archives[0]['id']}", {"store_point": spare}, **issued)
    contents.back_up_without_lock(fleet, credentials[0])
    yield Case(f"resume-credentials?id={archives[0]['id']}", random=[*issued["random"], "at"])
    yield Case(f"promote-archive?id={archives[1]['id']}", {"in_place": True}, **issued)
    contents.return_disk(fleet, archives[1]["home"]["store_point"])
    wait_for("the return of the home", lambda: not fleet.get(f"archives/{archives[1]['id']}")["superseded"])
    contents.wait_for_mirror(fleet, archives[1]["id"])
    yield Case(f"fail-back-archive?id={archives[1]['id']}", random=[*issued["random"], "seal"])
    yield Case(f"stop-mirroring?id={MAIN}")


def all_cases(fleet, receivers):
    """Later cases use the objects of earlier ones. Servers go offline and certificates are renewed while other cases run."""
    yield from alert_cases(fleet, receivers)
    yield from upgrade_cases(fleet)
    # Server 1 keeps the rotation from ending, and server 2 is replaced.
    for server in fleet.servers[:2]:
        server.kill()
    yield Case("rotate-ca", clock=["expires_at"], random=["ca_certificate", "cross_certificate"])
    yield from storage_cases(fleet)
    yield from access_cases()
    yield from sign_in_cases(fleet)
    yield from device_cases(fleet)
    yield from settings_cases(fleet)
    yield from server_cases(fleet)
    wait_for("the new certificates", lambda: count_former_certificates(fleet) == 1, timeout=2 * TIMEOUT_SECONDS)
    yield Case("retire-ca", {"leave_behind": [1]})
    yield Case("renew-certificates", {"machine": "server-1"})
    yield from member_cases(fleet)
    yield Case("renew-certificates")
    yield Case(f"transfer-leadership?id={3 - fleet.leader.id}")


def count_former_certificates(fleet):
    certificates = fleet.get("cluster/certificates")
    return sum(each["ca"] != certificates["ca"] for each in certificates["machines"])


def toggle(*values):
    return lambda checked: sorted(set(checked) ^ set(values))


class Form(html.parser.HTMLParser):
    """A dialog: the values that a browser would submit, the names of its inputs, and its texts."""

    def __init__(self, response):
        super().__init__()
        assert response.status_code == 200, response.text
        self.values, self.inputs, self.texts, self.effects = {}, set(), collections.defaultdict(str), []
        self._open, self._name = [], None
        self.feed(re.search(r"<form class=\"dialog\".*?</form>", response.text, re.DOTALL)[0])
        self.command, self.problem = self.texts["command", "code"], self.texts["dialog-messages"]
        self.errors = {id: text for id, text in self.texts.items() if isinstance(id, str) and id.endswith("-error")}

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        kind, value = attributes.get("type"), attributes.get("value", "")
        if tag in ("input", "select", "textarea") and "name" in attributes:
            self._name = attributes["name"]
            values = self.values.setdefault(self._name, [])
            if kind != "hidden" or "id" in attributes:
                self.inputs.add(self._name)
            if tag != "select" and (kind != "checkbox" or "checked" in attributes):
                values.append(value)
        elif tag == "option" and ("selected" in attributes or not self.values[self._name]):
            self.values[self._name] = [value]
        elif "data-kind" in attributes:
            self.effects.append([attributes["data-kind"], ""])
        if tag != "input":
            self._open.append((tag, attributes.get("id")))

    def handle_endtag(self, tag):
        while self._open.pop()[0] != tag:
            pass

    def handle_data(self, text):
        tag = self._open[-1][0]
        if tag == "textarea":
            self.values[self._name] = [text]
        if any(tag == "li" for tag, _ in self._open) and self.effects:
            self.effects[-1][1] += text
        for _, id in self._open:
            if id:
                self.texts[id] += text
                self.texts[id, tag] += text

    def fill(self, values):
        """Returns the values to submit."""
        filled = dict(self.values)
        for pointer, value in values.items():
            assert f"/{pointer}" in self.inputs, f"{pointer} is not among {sorted(self.inputs)}"
            if callable(value):
                value = value(filled[f"/{pointer}"])
            elif isinstance(value, bool):
                value = ["on"] * value
            elif isinstance(value, pathlib.Path):
                value = base64.b64encode(value.read_bytes()).decode()
            filled[f"/{pointer}"] = [str(each) for each in (value if isinstance(value, list) else [value])]
        return filled


class Operator:
    """Uses dialogs as `USER`, and the command line with the token of the fleet."""

    def __init__(self, fleet):
        self.fleet, self._session = fleet, requests.Session()
        self._session.headers["Origin"] = fleet.node.url
        response = self._request("POST", "sign-in", data={"user": fleets.USER, "password": fleets.PASSWORD})
        # Unlike a browser, `requests` sends no secure cookie to loopback without TLS.
        self._session.headers["Cookie"] = response.headers["Set-Cookie"].partition(";")[0]

    def _request(self, method, path, **options):
        url = f"{self.fleet.node.url}/console/{path}"
        return self._session.request(method, url, allow_redirects=False, timeout=TIMEOUT_SECONDS, **options)

    def open(self, path):
        return Form(self._request("GET", f"actions/{path}"))

    def submit(self, path, values, step):
        return self._request("POST", f"actions/{path}", data={**values, "step": step})

    def dry_run(self, command, values):
        program, *words = shlex.split(command)
        assert program == "bursar"
        for index in (index for index, word in enumerate(words) if word == "FILE"):
            words[index] = file = self.fleet.folder / f"file-{index}"
            file.touch(mode=0o600)
            file.write_text(values[FILE_OPTIONS[words[index - 1]]])
        end = words.index("--") if "--" in words else len(words)
        return self.fleet.cli(*words[:end], "--dry-run", "-o", "json", *words[end:], check=False)

    def apply(self, path, values):
        """Returns the events that the change has recorded."""
        since = self.fleet.get("status")["revision"]
        response = self.submit(path, values, "apply")
        assert response.is_redirect or 'id="dialog-result"' in response.text, (Form(response).problem, Form(response).errors)
        lines = self.fleet.request("GET", "events", params={"since": since, "follow": "false"}).content.splitlines()
        events = [json.loads(line.removeprefix(b"data:")) for line in lines if line.startswith((b"{", b"data:"))]
        return [event for event in events if event.get("actor", {}).get("kind") in ("token", "user")]


def comparable(summary):
    """Times depend on the clock, and the console capitalises."""
    return re.sub(r"\d{4}-\d\d-\d\d(T[\d:.]+Z| [\d:]+ UTC)", "TIME", summary).lower()


def tolerant(data, case, key=None):
    if key in case.random:
        return unittest.mock.ANY
    if key in case.clock:
        return pytest.approx(data, abs=CLOCK_TOLERANCE_MS)
    if isinstance(data, dict):
        return {key: tolerant(value, case, key) for key, value in data.items()}
    return [tolerant(each, case) for each in data] if isinstance(data, list) else data


def compare(operator, case, values):
    preview = Form(operator.submit(case.path, values, "preview"))
    result = operator.dry_run(preview.command, case.values)
    if case.refused:
        detail, code = re.match(r"error: (.*) \((\w+)\)\n", result.stderr).groups()
        assert code == case.refused and detail in preview.problem
        return
    assert not preview.errors and not preview.problem, (preview.errors, preview.problem)
    # A browser keeps the inputs, and takes the hidden state from the preview.
    recorded = operator.apply(case.path, preview.values | {name: values[name] for name in preview.inputs})
    assert result.returncode == 0, f"{preview.command}\n{result.stderr}"
    expected = json.loads(result.stdout)["events"]
    assert expected or case.path.startswith("transfer-leadership"), "the case changes nothing"
    shown = [(kind, comparable(summary)) for kind, summary in preview.effects]
    assert shown == [(each["kind"], comparable(each["summary"])) for each in expected], preview.command
    expected = [(each["kind"], tolerant(each["data"], case)) for each in expected]
    assert [(each["kind"], each["data"]) for each in recorded] == expected, preview.command


class Comparison:
    """Compares dialogs with their commands. Records the inputs of each action, and those that a case has changed."""

    def __init__(self, subtests):
        self._subtests = subtests
        self.inputs, self.changed = collections.defaultdict(set), collections.defaultdict(set)

    def run(self, fleet, cases):
        operator = Operator(fleet)
        for case in cases:
            with self._subtests.test(case.path):
                form, action = operator.open(case.path), case.path.partition("?")[0]
                values = form.fill(case.values)
                self.inputs[action] |= form.inputs
                self.changed[action] |= {name for name in values if values[name] != form.values[name]}
                compare(operator, case, values)


def test_storage_dialogs_equal_their_commands(tmp_path, subtests):
    with fleets.demo(tmp_path, storage_servers=3) as fleet:
        contents.add_storage(fleet)
        Comparison(subtests).run(fleet, storage_cases(fleet))


@pytest.mark.slow
def test_each_dialog_equals_its_command(tmp_path, tmp_path_factory, receivers, subtests):
    comparison = Comparison(subtests)
    with fleets.demo(tmp_path, storage_servers=3) as fleet:
        contents.fill_ordinary(fleet, receivers)
        comparison.run(fleet, all_cases(fleet, receivers))
    # Archives need their own fleets: the cases above stop and remove servers, store points and devices.
    for cases in (archive_cases, adoption_cases, repository_cases, mirror_cases):
        with fleets.demo(tmp_path_factory.mktemp(cases.__name__)) as fleet:
            comparison.run(fleet, cases(fleet))

    inputs, changed = comparison.inputs, comparison.changed
    actions = {name for file in PAGES.rglob("*.rs") for name in re.findall(r'Action::new\(\s*"([^"]+)"', file.read_text())}
    assert actions - inputs.keys() == WITHOUT_CASE.keys(), "each action needs either a case or a reason"
    unchanged = {f"{action} {name}" for action in inputs for name in inputs[action] - changed[action]}
    assert not unchanged, "no case changes these fields"


def test_dialog_gives_the_kit_of_its_command(fleet, tmp_path):
    operator = Operator(fleet)
    values = {"name": TEXT, "destination": MAIN, "kit/schedule": "daily", "kit/paths": "/home\r\n/srv/two words\r\n", "kit/keep": "7d"}
    page = operator.submit("add-device", operator.open("add-device").fill(values), "apply").text
    archive = base64.b64decode(re.search(r'download="[^"]+\.tar" href="data:[^,]+,([^"]+)"', page)[1])
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        files = {pathlib.PurePath(member.name).name: tar.extractfile(member).read() for member in tar}

    kit = tmp_path / "kit"
    fleet.cli("credential", "add", "id:1", "--schedule", "daily", "--path", "/home", "--path", "/srv/two words", "--keep", "7d", "--out", str(kit))
    expected = {file.name: file.read_bytes() for file in kit.iterdir() if file.name != "restic.env"}
    assert b"RESTIC_REPOSITORY=rest:https://" in files["bursar.env"]
    assert files == expected | {"bursar.env": files["bursar.env"]}


# The last value is the wrong one.
REFUSALS = [
    ("add-site", {"name": "Dublin"}, "Dublin"),
    ("add-site", {"name": ""}, "is required"),
    ("edit-site?id=1", {"expected_latency_ms": 10**9}, "Expected latency"),
    ("edit-site?id=1", {"expected_latency_ms": 10**12}, "Expected latency"),
    ("edit-store-point?id=1", {"quota_bytes": "5 parsecs"}, "Quota"),
    ("edit-destination?id=1", {"balancing/allowed_variance_percent": 101}, "Allowed variance"),
    ("edit-destination?id=1", {"free_space/warning_percent": 300}, "Free space warning"),
    ("edit-destination?id=1", {"balancing/window": "25:00-06:00"}, "Balancing window"),
    ("add-device-group", {"name": "A", "upgrade_rules/waves": "50, 10"}, "Waves"),
    ("add-user", {"name": "erin", "password": "short"}, "Password"),
    ("maintain-server?id=1", {"for_seconds": "31d"}, "Duration"),
    ("invite-member", {"expires_in_seconds": "1s"}, "Valid for"),
]


def test_refusals_appear_at_their_field(fleet, subtests):
    operator = Operator(fleet)
    for path, values, message in REFUSALS:
        with subtests.test(f"{path} {values}"):
            form = Form(operator.submit(path, operator.open(path).fill(values), "apply"))
            id = f"field-{list(values)[-1].replace('/', '-')}-error"
            assert (list(form.errors), form.problem) == ([id], "")
            assert message in form.errors[id]
