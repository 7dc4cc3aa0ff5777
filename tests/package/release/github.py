"""A mock of the part of GitHub's API that "gh release" uses, for one release on https://localhost.

    github.py CERTIFICATES DIRECTORY   uploaded files are written to DIRECTORY/assets
"""

import json
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit


class Handler(BaseHTTPRequestHandler):
    """Answers as a GitHub Enterprise server on which every tag exists."""

    release: dict[str, Any] = {}

    def reply(self, value: Any, status: int = 200) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def body(self) -> bytes:
        return self.rfile.read(int(self.headers["Content-Length"]))

    def do_GET(self) -> None:
        path = urlsplit(self.path).path
        if path.endswith("/releases"):
            self.reply([self.release] if self.release else [])
        elif self.release and path.endswith(f"/releases/tags/{self.release['tag_name']}"):
            self.reply(self.release)
        else:
            self.reply({"message": "Not Found"}, 404)

    do_HEAD = do_GET

    def do_POST(self) -> None:
        url, body = urlsplit(self.path), self.body()
        if url.path.endswith("/graphql"):
            self.reply({"data": {"repository": {"ref": {"id": "1"}} if b"ref(" in body else {"release": None}}})
        elif url.path.endswith("/releases"):
            self.release.update(json.loads(body), id=1, published_at="2000-01-01T00:00:00Z", url="https://localhost/release",
                                upload_url="https://localhost/assets{?name,label}")
            self.reply(self.release, 201)
        elif url.path == "/assets":
            assets = Path(sys.argv[2], "assets")
            assets.mkdir(parents=True, exist_ok=True)
            (assets / parse_qs(url.query)["name"][0]).write_bytes(body)
            self.reply({}, 201)
        else:
            self.reply({"message": "Not Found"}, 404)

    def do_PATCH(self) -> None:
        self.release.update(json.loads(self.body()))
        self.reply(self.release)


def main() -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{sys.argv[1]}/server.crt", f"{sys.argv[1]}/server.key")
    server = ThreadingHTTPServer(("localhost", 443), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
