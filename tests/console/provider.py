"""A real identity provider for a fleet. Its host is `localhost`, so browsers treat it as another site than the console."""

import contextlib
import datetime
import json
import pathlib
import subprocess

import processes
import requests
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from processes import ROOT, TIMEOUT_SECONDS, wait_for

NAME = "Company"
CLIENT_ID = "bursar"
# It needs the encoding that OAuth requires within Basic authentication.
CLIENT_SECRET = "s3cret+of/the:client~"


class Provider:
    def __init__(self, issuer, ca_file, browser_port):
        self.issuer, self.ca_file, self.people = issuer, ca_file, {}
        # The port of the redirect URI for `--browser`.
        self.browser_port = browser_port

    def control(self, **changes):
        """See `state` in server.cjs. `rotate_key=True` replaces the signing key."""
        requests.post(f"{self.issuer}/control", json=changes, verify=self.ca_file, timeout=TIMEOUT_SECONDS).raise_for_status()

    def set_person(self, subject, name, groups, **claims):
        self.people[subject] = {"preferred_username": name, "groups": groups, **claims}
        self.control(people=self.people)

    def delete_person(self, subject):
        del self.people[subject]
        self.control(people=self.people)


def self_signed():
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=localhost")
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    certificate = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    certificate = certificate.add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
    pem = serialization.Encoding.PEM
    return {
        "cert": certificate.sign(key, hashes.SHA256()).public_bytes(pem).decode(),
        "key": key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode(),
    }


@contextlib.contextmanager
def running(fleet):
    """Starts a provider that knows the fleet as its client. The fleet does not know it yet."""
    packages = subprocess.run([ROOT / "scripts/setup", "identity-provider"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    [address, browser_address], tls = processes.free_addresses(2), self_signed()
    browser_port = int(browser_address.split(":")[1])
    port = int(address.split(":")[1])
    redirects = [f"{node.url}/console/sign-in/callback/1" for node in fleet.nodes] + [f"http://localhost:{browser_port}/callback/1"]
    client = {"client_id": CLIENT_ID, "client_secret": CLIENT_SECRET, "redirect_uris": redirects}
    settings, ca_file = fleet.folder / "provider.json", fleet.folder / "provider.crt"
    settings.write_text(json.dumps({"port": port, "tls": tls, "client": client}))
    ca_file.write_text(tls["cert"])
    command = ["node", pathlib.Path(__file__).parent / "identity_provider/server.cjs", packages, settings]
    with (fleet.folder / "provider.log").open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            wait_for(f"the provider, which logs to {log.name}", lambda: processes.is_listening(address))
            yield Provider(f"https://localhost:{port}", str(ca_file), browser_port)
        finally:
            process.kill()
