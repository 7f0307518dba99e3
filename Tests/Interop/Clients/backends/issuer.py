"""Signs tokens with PyJWT, shows its keys, and says whom the gateway has named: issuer.py PORT."""

import json
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa
from jwt.algorithms import get_default_algorithms

ALGORITHMS = get_default_algorithms()
# The second curve of an algorithm.
OTHER_NAMES = {"Ed448": "EdDSA"}


def make_keys() -> dict[str, Any]:
    """One for each algorithm."""
    shared = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    keys: dict[str, Any] = {f"{kind}{bits}": shared for kind in ("RS", "PS") for bits in (256, 384, 512)}
    curves = {"ES256": ec.SECP256R1(), "ES384": ec.SECP384R1(), "ES512": ec.SECP521R1()}
    keys |= {name: ec.generate_private_key(curve) for name, curve in curves.items()}
    keys |= {f"HS{bits}": os.urandom(64) for bits in (256, 384, 512)}
    return keys | {"EdDSA": ed25519.Ed25519PrivateKey.generate(), "Ed448": ed448.Ed448PrivateKey.generate()}


class Issuer(BaseHTTPRequestHandler):
    """`/keys`, `/rotate`, `/private`, and `/token?algorithm=…` with claims to set; empty ones are left out."""

    protocol_version = "HTTP/1.1"
    keys = make_keys()
    generation = 1

    def do_GET(self) -> None:
        place = urlsplit(self.path)
        match place.path:
            case "/keys":
                answer = json.dumps({"keys": [self.public(name) for name in self.keys]})
            case "/rotate":
                Issuer.keys, Issuer.generation = make_keys(), Issuer.generation + 1
                answer = ""
            case "/token":
                answer = self.token(dict(parse_qsl(place.query, keep_blank_values=True)))
            case _:
                answer = self.headers.get("X-Consumer-Name", "")
        self.send_response(200)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer.encode())

    def name_of_key(self, algorithm: str) -> str:
        return f"{algorithm}-{self.generation}"

    def public(self, name: str) -> dict[str, Any]:
        key, algorithm = self.keys[name], OTHER_NAMES.get(name, name)
        public = ALGORITHMS[algorithm].to_jwk(key if isinstance(key, bytes) else key.public_key(), as_dict=True)
        return public | {"kid": self.name_of_key(name), "alg": algorithm, "use": "sig"}

    def token(self, words: dict[str, str]) -> str:
        algorithm = words.pop("algorithm")
        claims: dict[str, Any] = {"iss": "issuer", "aud": "shop", "sub": "anna", "exp": int(time.time()) + 600}
        claims |= {name: int(text) if text.isdigit() else text for name, text in words.items()}
        claims = {name: value for name, value in claims.items() if value != ""}
        headers = {"kid": self.name_of_key(algorithm)}
        return jwt.encode(claims, self.keys[algorithm], OTHER_NAMES.get(algorithm, algorithm), headers)

    def log_message(self, *_: object) -> None:
        """Nothing."""


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Issuer).serve_forever()
