"""A mail server on loopback that demands TLS and authentication.

Usage: mail_server.py FOLDER STARTTLS_PORT TLS_PORT

FOLDER has server.crt, server.key and password; the user is `bursar`. Each accepted message is parsed and appended to
FOLDER/messages as a line of JSON. Mailboxes that begin with `unknown` are refused.
"""

import asyncio
import email
import email.policy
import json
import pathlib
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult

FOLDER = pathlib.Path(sys.argv[1])


class Handler:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("unknown"):
            return "550 5.1.1 No such mailbox"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        received = {
            "recipients": envelope.rcpt_tos,
            "id": message["Message-ID"].strip(),
            "subject": message["Subject"],
            "text": message.get_body(["plain"]).get_content(),
            "html": message.get_body(["html"]).get_content(),
        }
        with (FOLDER / "messages").open("a") as messages:
            messages.write(json.dumps(received) + "\n")
        return "250 2.0.0 Stored"


def authenticate(server, session, envelope, mechanism, login):
    is_valid = (login.login, login.password) == (b"bursar", (FOLDER / "password").read_bytes().strip())
    return AuthResult(success=is_valid, handled=False)


async def main():
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(FOLDER / "server.crt", FOLDER / "server.key")
    common = {"hostname": "mail.test", "authenticator": authenticate, "auth_required": True}
    loop = asyncio.get_running_loop()
    await loop.create_server(lambda: SMTP(Handler(), tls_context=context, require_starttls=True, **common), "127.0.0.1", sys.argv[2])
    # aiosmtpd does not know that the listener has done the handshake.
    await loop.create_server(lambda: SMTP(Handler(), auth_require_tls=False, **common), "127.0.0.1", sys.argv[3], ssl=context)
    print("listening", flush=True)
    await asyncio.Event().wait()


asyncio.run(main())
