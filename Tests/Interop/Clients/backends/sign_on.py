"""Lets people in who have signed in, as oauth2-proxy does; also the issuer that knows them: sign_on.py PORT."""

import secrets
import sys
from http.cookies import SimpleCookie
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import ClassVar
from urllib.parse import parse_qsl, quote, urlsplit

FORM = """<form action="/issuer/consent"><input name="state" value="{state}"><input name="user" value="anna"></form>
<script>document.forms[0].submit()</script>"""


class SignOn(BaseHTTPRequestHandler):
    """Knows where people wanted to go by the state of their way through the issuer, and users by codes and sessions."""

    protocol_version = "HTTP/1.1"
    ways: ClassVar[dict[str, str]] = {}
    codes: ClassVar[dict[str, str]] = {}
    sessions: ClassVar[dict[str, str]] = {}

    def do_GET(self) -> None:
        place = urlsplit(self.path)
        words = dict(parse_qsl(place.query))
        match place.path:
            case "/oauth2/auth":
                cookie = SimpleCookie(self.headers.get("Cookie", "")).get("session")
                user = self.sessions.get(cookie.value) if cookie else None
                self.answer(202 if user else 401, **({"X-Auth-Request-User": user} if user else {}))
            case "/oauth2/start":
                state = secrets.token_hex()
                self.ways[state] = words["rd"]
                self.answer(302, Location=f"/issuer/login?state={state}")
            case "/issuer/login":
                self.answer(200, FORM.format(state=words["state"]))
            case "/issuer/consent":
                code = secrets.token_hex()
                self.codes[code] = words["user"]
                self.answer(302, Location=f"/oauth2/callback?state={words['state']}&code={quote(code)}")
            case "/oauth2/callback":
                session = secrets.token_hex()
                self.sessions[session] = self.codes.pop(words["code"])
                cookie_line = f"session={session}; Path=/; HttpOnly"
                self.answer(302, Location=self.ways.pop(words["state"]), **{"Set-Cookie": cookie_line})
            case _:
                self.answer(200, f"<p>{self.headers.get('X-Consumer-Name')} reads {quote(self.path)}</p>")

    def answer(self, status: int, text: str = "", **fields: str) -> None:
        self.send_response(status)
        for name, value in ({"Content-Type": "text/html", "Content-Length": str(len(text))} | fields).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_: object) -> None:
        """Nothing."""


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), SignOn).serve_forever()
