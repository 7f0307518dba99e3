"""A minimal OpenID Connect issuer that signs everybody in as anna, without asking."""

import base64
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlencode, urlsplit

from lab.certificates import openssl


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Issuer(ThreadingHTTPServer):
    """Its authorization code is the nonce, so it keeps no state."""

    def __init__(self, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.key = str(folder / "issuer.key")
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        openssl("genrsa", "-out", self.key, "2048")
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def stop(self) -> None:
        self.shutdown()
        self.server_close()

    def keys(self) -> dict[str, object]:
        modulus = openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().partition("=")[2]
        return {"keys": [{"kty": "RSA", "n": encoded(bytes.fromhex(modulus.strip())), "e": "AQAB"}]}

    def token(self, nonce: str) -> str:
        claims = {"iss": self.url, "aud": "gateway", "exp": int(time.time()) + 600, "nonce": nonce, "sub": "anna"}
        claims |= {"email": "anna@example.org", "groups": ["ops", "staff"]}
        signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
        return f"{signed}.{encoded(openssl('dgst', '-sha256', '-sign', self.key, data=signed.encode()))}"


class Handler(BaseHTTPRequestHandler):
    server: Issuer

    def do_GET(self) -> None:
        target, url = urlsplit(self.path), self.server.url
        if target.path == "/authorize":
            query = dict(parse_qsl(target.query))
            result = urlencode({"code": query["nonce"], "state": query["state"]})
            self.respond({}, location=f"{query['redirect_uri']}?{result}")
        elif target.path == "/keys":
            self.respond(self.server.keys())
        else:
            endpoints = {"authorization_endpoint": f"{url}/authorize", "token_endpoint": f"{url}/token"}
            self.respond({"issuer": url, "jwks_uri": f"{url}/keys", **endpoints})

    def do_POST(self) -> None:
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        self.respond({"id_token": self.server.token(form["code"])})

    def respond(self, document: dict[str, object], location: str = "") -> None:
        body = json.dumps(document).encode()
        self.send_response(302 if location else 200)
        if location:
            self.send_header("Location", location)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object, **__: object) -> None:
        """Keeps requests out of the output."""
