"""A webhook and a mail server on loopback, which keep what they receive."""

import http.server
import json
import secrets
import threading

import processes
from aiosmtpd.controller import Controller


class Receivers:
    """`webhook` and `mail_server` are the fields of a channel; `posts` and `mails` are the messages."""

    def __enter__(self):
        self.posts, self.mails = [], []
        self._http = http.server.ThreadingHTTPServer(("127.0.0.1", 0), _Webhook)
        self._http.posts = self.posts
        threading.Thread(target=self._http.serve_forever, daemon=True).start()
        self.webhook = {"url": f"http://127.0.0.1:{self._http.server_port}/alerts", "secret": secrets.token_hex(32)}

        host, port = processes.free_addresses(1)[0].split(":")
        self._smtp = Controller(self, hostname=host, port=int(port), server_hostname="localhost")
        self._smtp.start()
        self.mail_server = {"host": host, "port": int(port), "security": "none", "from": "bursar@example.com"}
        return self

    def __exit__(self, *_):
        self._smtp.stop()
        self._http.shutdown()
        self._http.server_close()

    async def handle_DATA(self, _server, _session, envelope):
        self.mails.append(envelope.content.decode())
        return "250 OK"


class _Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.posts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass
