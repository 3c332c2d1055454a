"""Fills the demo with objects."""

import concurrent.futures
import hashlib
import pathlib
import secrets

import requests
from processes import TIMEOUT_SECONDS, wait_for
from releases import APP, APP_PLATFORM, ReleaseKey, create_release

# A page that does not escape these names gets an element with the attribute `INJECTED`.
INJECTED = "onerror"
MARKUP = "</td><img src=x onerror=alert(1)>"
QUOTES = "O'Neil's \"a\" onerror=\"b\" & co"
RIGHT_TO_LEFT = "مخزن القاهرة 2"
LONG = "Long-" + "w" * 55

DUBLIN, FRANKFURT = 1, 2
MAIN = 1
SITE_OPERATOR, HELP_DESK = 3, 4
BACKUP_RECIPIENT = "age1dc2gft0ww5c6tarhmkzdt8lj8kyaj9uhdxz3u8ndcj62daf93gyqkzl7ge"
# A heartbeat holds at most 1,024 store points.
STORE_POINTS_PER_SERVER = 500


def fill_ordinary(fleet, receivers):
    """Adds objects of every kind in varied states to a demo with three storage servers."""
    add_channels(fleet, receivers)
    add_storage(fleet)
    add_access(fleet)
    add_releases(fleet)
    add_ended_upgrade(fleet)
    # Their critical alerts would block the upgrade.
    failing = add_failing_store_points(fleet)
    add_devices(fleet)
    add_authority_objects(fleet)
    handle_alerts(fleet, failing)
    fleet.post("servers/2/maintenance", for_seconds=24 * 3600, reason=f"New disks {MARKUP}")
    wait_for("a notification", lambda: receivers.posts)


def add_channels(fleet, receivers):
    fleet.post("channels", name=f"Pager {MARKUP}", **receivers.webhook)
    fleet.post("channels", name="Mail", addresses=["operations@example.com"], roles=[SITE_OPERATOR], **receivers.mail_server)
    fleet.post("channels", name=QUOTES, enabled=False, **receivers.webhook)
    fleet.post("notifications/test", channel=1)


def add_store_point(fleet, server, name, **fields):
    return fleet.post(f"servers/{server}/store-points", name=name, path=fleet.new_disk(secrets.token_hex(4)), **fields)["id"]


def add_storage(fleet):
    for name in (MARKUP, RIGHT_TO_LEFT):
        site = fleet.post("sites", name=name, expected_latency_ms=40)
        fleet.post("destinations", name=name, description=QUOTES, site=site["id"], offered=False)
    fleet.post("destinations", name="Archive", description="Long-term storage", site=FRANKFURT)
    fleet.patch("servers/3", name=f"store-3 {MARKUP}")
    add_store_point(fleet, 1, RIGHT_TO_LEFT, notes=f"{QUOTES}\n{MARKUP}", quota_bytes=500 * 10**9)
    fleet.patch(f"store-points/{add_store_point(fleet, 2, LONG)}", accepting_new_archives=False)
    fleet.post(f"store-points/{add_store_point(fleet, 3, 'Old disk')}/drain")


def add_failing_store_points(fleet):
    fleet.put("alert-settings/store_point_offline", delay_ms=0)
    added = [add_store_point(fleet, 1, name) for name in (MARKUP, QUOTES, "Disk 7")]
    for id in added:
        fleet.wait_for_state(f"store-points/{id}", "online")
        disk = pathlib.Path(fleet.get(f"store-points/{id}")["path"])
        disk.rename(disk.with_suffix(".unmounted"))
    return added


def handle_alerts(fleet, store_points):
    """Leaves the first alert active, acknowledges the second, and mutes the third."""

    def raised():
        alerts = [alert["id"] for alert in fleet.items("alerts") if alert["kind"] == "store_point_offline"]
        return len(alerts) == len(store_points) and alerts

    _, acknowledged, muted = wait_for("the alerts of the store points", raised)
    fleet.post("alerts/acknowledge", ids=[acknowledged], note=f"Disk ordered {MARKUP}")
    fleet.post("alerts/mute", ids=[muted], for_seconds=24 * 3600)


def add_access(fleet):
    role = fleet.post("roles", name=f"Night shift {MARKUP}", description=QUOTES, copy_of=HELP_DESK)["id"]
    fleet.add_user("bob", SITE_OPERATOR, site=DUBLIN)
    fleet.add_user("carol", role, destination=MAIN)
    fleet.post("users", name="dave", email="dave@example.com", enabled=False)
    # Nothing connects to it, because it has no users.
    groups = {f"admins {MARKUP}": [{"role": SITE_OPERATOR, "site": DUBLIN}], QUOTES: [{"role": HELP_DESK}]}
    fleet.post("identity-providers", name=f"Company {MARKUP}", issuer="https://provider.invalid", client_id=MARKUP, groups=groups)
    fleet.post("tokens", name=f"Monitoring {MARKUP}", service=True, grants=[{"role": HELP_DESK}])
    fleet.post("tokens", name=RIGHT_TO_LEFT, expires_at="2099-01-01T00:00:00Z", grants=[{"role": SITE_OPERATOR, "site": FRANKFURT}])
    fleet.delete(f"tokens/{fleet.post('tokens', name='Lost laptop')['id']}")


def add_releases(fleet):
    key = ReleaseKey()
    fleet.post("release-keys", name=f"Vendor {MARKUP}", public_key=key.public_key)
    for version in ("9.0.0", "9.1.0", fleet.get("version")["version"]):
        fleet.cli("release", "add", create_release(fleet, key, version, notes=f"Faster restores.\n{MARKUP}"))
    fleet.post("releases/1/withdraw", reason=f"Replaced {MARKUP}")


def add_ended_upgrade(fleet):
    """The release has no real program, so the upgrade cannot change a machine."""
    fleet.cli("upgrade", "start", "9.1.0", "--yes", "--accept", f"backup=None needed {MARKUP}")
    fleet.post("upgrades/1/abort")
    wait_for("the end of the upgrade", lambda: fleet.get("upgrades/1")["phase"] == "reverted")


def add_devices(fleet):
    current = fleet.get("version")["version"]
    group = enroll_devices(fleet, {"laptop-1": current, MARKUP: "0.0.9", RIGHT_TO_LEFT: "0.0.9"})
    fleet.post("device-groups", name=MARKUP)
    fleet.post(f"device-groups/{group}/upgrade", release=current)


def enroll_devices(fleet, versions):
    """Enrolls devices in a new group, and returns the group. `versions` has the version of the app by the name of the device."""
    group, key = fleet.post("device-groups", name="Laptops")["id"], secrets.token_hex(32)
    fleet.put(f"device-groups/{group}/enrollment-key", key=key)
    for name, version in versions.items():
        identity = {"guid": secrets.token_hex(16), "secret": secrets.token_hex(32)}
        apps = [{"component": APP, "version": version}]
        fleet.post("devices/enroll", key=key, name=name, platform=APP_PLATFORM, apps=apps, **identity)
    return group


def prepare_for_archives(fleet, cleanup_delay_seconds=24 * 3600):
    """Archives then move only on request, and also to a nearly full disk."""
    fleet.patch(f"destinations/{MAIN}", balancing={"enabled": False}, free_space={"critical_percent": 0})
    policy = {"cold_days": 365, "expired_days": 20, "move_timeout_seconds": 900}
    fleet.put(f"destinations/{MAIN}/archive-policy", cleanup_delay_seconds=cleanup_delay_seconds, **policy)
    wait_for("the end of critical alerts", lambda: not any(map(is_critically_full, fleet.items("alerts"))))


def is_critically_full(alert):
    return (alert["kind"], alert["severity"], alert["condition"]["state"]) == ("free_space_low", "critical", "firing")


def wait_for_archive(fleet, id):
    """Returns an archive once it is active and not moving."""

    def settled():
        archive = fleet.get(f"archives/{id}")
        return archive["state"] == "active" and not archive["moving"] and archive

    return wait_for(f"archive {id} to be active", settled)


def add_offsite(fleet):
    """Adds a destination at the second site, with a server and a store point, and returns its ID."""
    prepare_for_archives(fleet)
    offsite = fleet.post("destinations", name="Offsite", site=FRANKFURT, free_space={"critical_percent": 0})["id"]
    fleet.post(f"destinations/{offsite}/servers", connection_string=fleet.start_server("offsite"), name="offsite")
    server = max(each["id"] for each in fleet.items("servers"))
    fleet.wait_for_state(f"servers/{server}", "online")
    fleet.wait_for_state(f"store-points/{add_store_point(fleet, server, 'Far disk')}", "online")
    return offsite


def wait_for_mirror(fleet, id):
    wait_for(f"the mirror of archive {id}", lambda: fleet.get(f"archives/{id}")["mirror"]["state"] == "in_sync")


def wait_for_backup(fleet, id):
    """Waits until the ledger has the first backup of an archive, and its mirror has that too."""
    wait_for(f"a backup in archive {id}", lambda: fleet.get(f"archives/{id}")["last_backup_at"])
    wait_for_mirror(fleet, id)


def lose_disk(fleet, store_point):
    disk = pathlib.Path(fleet.get(f"store-points/{store_point}")["path"])
    disk.rename(disk.with_suffix(".unmounted"))
    fleet.wait_for_state(f"store-points/{store_point}", "offline")


def return_disk(fleet, store_point):
    disk = pathlib.Path(fleet.get(f"store-points/{store_point}")["path"])
    disk.with_suffix(".unmounted").rename(disk)
    fleet.wait_for_state(f"store-points/{store_point}", "online")


def delete_all_backups(fleet, device):
    """Stores a snapshot in the repository of a device and deletes it, which holds the trash."""
    issued = fleet.post(f"devices/{device}/credentials", destination=MAIN)
    authorities = fleet.folder / "restic-ca.crt"
    authorities.write_text(issued["ca_certificates"])
    url = f"{issued['repository_url'].removeprefix('rest:')}snapshots/{hashlib.sha256(b'snapshot').hexdigest()}"
    for method, body in (("POST", b"snapshot"), ("DELETE", None)):
        requests.request(method, url, data=body, verify=authorities, timeout=TIMEOUT_SECONDS).raise_for_status()
    wait_for("the held trash", lambda: fleet.get(f"archives/{issued['archive']['id']}")["repository"]["trash_held"])


def back_up_without_lock(fleet, issued):
    """After a promotion, that suspends the credential."""
    repository = issued["repository_url"].removeprefix("rest:")
    options = {"verify": fleet.folder / "restic-ca.crt", "timeout": TIMEOUT_SECONDS}
    options["verify"].write_text(issued["ca_certificates"])

    def is_suspended():
        requests.get(f"{repository}index/", **options)
        requests.post(f"{repository}data/{hashlib.sha256(b'pack').hexdigest()}", data=b"pack", **options)
        credentials = fleet.items(f"archives/{issued['archive']['id']}/credentials")
        return any(each.get("locked_out") == "suspended" for each in credentials)

    wait_for("the suspension", is_suspended)


def lose_pack(fleet, device):
    """Stores a pack in the repository of a device, removes its file, and has the server notice that."""
    issued = fleet.post(f"devices/{device}/credentials", destination=MAIN)
    repository = issued["repository_url"].removeprefix("rest:")
    pack = hashlib.sha256(b"pack").hexdigest()
    options = {"verify": fleet.folder / "restic-ca.crt", "timeout": TIMEOUT_SECONDS}
    options["verify"].write_text(issued["ca_certificates"])
    requests.post(f"{repository}data/{pack}", data=b"pack", **options).raise_for_status()
    next(fleet.folder.rglob(f"object.data.{pack}.*")).unlink()
    assert requests.get(f"{repository}data/{pack}", **options).status_code == 403
    wait_for("the damage", lambda: fleet.get(f"archives/{issued['archive']['id']}")["damage"])


def add_archives(fleet):
    """Adds active and cold archives to the ordinary fleet, with finished moves and a drain that waits for their cleanup.

    `fill_ordinary` adds none, because archives keep their store points and devices from being removed.
    """
    prepare_for_archives(fleet)
    archives = [fleet.post("archives", device=device, destination=MAIN)["id"] for device in (1, 2, 3)]
    homes = [wait_for_archive(fleet, id)["home"] for id in archives]
    drain = fleet.post("drains", store_point=homes[0]["store_point"], retire=True)["id"]
    wait_for("the moves of the drain", lambda: fleet.get(f"drains/{drain}")["remaining"]["archives"] == 0)
    fleet.post("devices/2/deactivate")


def add_authority_objects(fleet):
    for member, site in {1: DUBLIN, 2: FRANKFURT}.items():
        fleet.patch(f"cluster/members/{member}", site=site)
    fleet.post("cluster/members", expires_in_seconds=24 * 3600)
    backups = fleet.folder / "backups"
    backups.mkdir()
    fleet.patch("cluster/backups", recipients=[BACKUP_RECIPIENT], directory=str(backups), interval_seconds=24 * 3600, keep=7)


def fill_large(fleet, store_points):
    """Adds storage servers with store points to the demo, until it has that many store points.

    A server writes to each of its store points every five seconds, which is too much for a small machine with thousands of them.
    So each added server except the last is stopped when it is full. Its store points stay in all lists.
    """
    numbers = range(len(fleet.items("store-points")) + 1, store_points + 1)
    for first in range(0, len(numbers), STORE_POINTS_PER_SERVER):
        if first:
            fleet.servers[-1].kill()
        add_full_server(fleet, numbers[first : first + STORE_POINTS_PER_SERVER])


def add_full_server(fleet, numbers):
    name = f"store-{len(fleet.servers) + 1}"
    fleet.cli("server", "add", fleet.start_server(name), "--destination", MAIN, "--wait")
    server = fleet.servers[-1].id = fleet.items("servers", filter=f"name={name}")[0]["id"]
    fleet.wait_for_state(f"servers/{server}", "online")
    # Concurrent requests share their writes to the log.
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda number: add_store_point(fleet, server, f"Disk {number}"), numbers))
    wait_for(f"the store points of {name}", lambda: not fleet.items("store-points", filter="condition=creating", limit=1))
