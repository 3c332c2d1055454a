"""Creates signed releases."""

import base64
import hashlib
import json
import os

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from processes import BURSAR

APP = "backup app"
APP_PLATFORM = "x86_64-windows"


class ReleaseKey:
    """A new key pair in the format of minisign."""

    def __init__(self):
        self._key, self._id = Ed25519PrivateKey.generate(), os.urandom(8)
        self.public_key = _base64(b"Ed" + self._id + self._key.public_key().public_bytes_raw())

    def sign(self, manifest):
        signature = self._key.sign(hashlib.blake2b(manifest.read_bytes()).digest())
        comment = f"file:{manifest.name}"
        lines = ["untrusted comment: signature", _base64(b"ED" + self._id + signature)]
        lines += [f"trusted comment: {comment}", _base64(self._key.sign(signature + comment.encode())), ""]
        manifest.with_name(f"{manifest.name}.minisig").write_text("\n".join(lines))


def create_release(fleet, key, version, *, notes="", is_installable=False):
    """Writes a release for servers and `APP`, and returns the path of its manifest, for `bursar release add`.

    Only an installable release contains the program, which is large.
    """
    folder = fleet.folder / f"release-{version}"
    folder.mkdir()
    program, app = folder / f"bursar-{version}", folder / f"app-{version}.msi"
    app.write_text(f"app {version}")
    if is_installable:
        fleet.cli("release", "stamp", "--program", BURSAR, "--version", version, "--out", program)
    else:
        program.write_text(f"program {version}")
    files = [("server", f"{os.uname().machine}-linux", program), (APP, APP_PLATFORM, app)]
    template = {
        "format": 1,
        "version": version,
        "date": "2026-01-15",
        "notes": notes,
        "minimum_version": "0",
        "level": fleet.get("version")["supported_level"],
        "waiting_hours": 0,
        "components": [
            {"name": name, "platforms": [{"name": platform, "bundled": [version], "upgraded": True}]} for name, platform, _ in files
        ],
        "files": [{"component": name, "platform": platform, "name": file.name} for name, platform, file in files],
    }
    (folder / "template.json").write_text(json.dumps(template))
    manifest = folder / "manifest.json"
    fleet.cli("release", "create", "--from", folder / "template.json", "--out", manifest)
    key.sign(manifest)
    return manifest


def _base64(data):
    return base64.b64encode(data).decode()
