"""Asks with tokens of all algorithms, good and broken, and while their issuer changes its keys: tokens.py URL."""

import sys
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

ALGORITHMS = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"]
ALGORITHMS += ["Ed448", "HS256", "HS384", "HS512"]
URL = sys.argv[1]


def ask(path: str, token: str = "") -> tuple[int, str]:
    fields = {"Authorization": f"Bearer {token}"} if token else {}
    try:
        with urllib.request.urlopen(urllib.request.Request(URL + path, headers=fields), timeout=30) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def make(algorithm: str, **claims: str) -> str:
    return ask("/token?" + urlencode({"algorithm": algorithm} | claims))[1]


def check(token: str, wanted: int, what: str) -> None:
    status, text = ask("/private", token)
    assert status == wanted, f"{what}: {status} instead of {wanted}: {text}"
    assert status != 200 or text == "issuer/anna", f"{what}: the backend was told of {text!r}"


def main() -> None:
    now = int(time.time())
    check("", 401, "no token")
    for algorithm in ALGORITHMS:
        token = make(algorithm)
        check(token, 200, algorithm)
        check(token, 200, f"{algorithm}, known")
        head, claims, signature = token.split(".")
        other = make(algorithm, sub="eve").split(".")[1]
        check(f"{head}.{other}.{signature}", 401, f"{algorithm} with other claims")
        check(f"{head}.{claims}.{'A' if signature[0] != 'A' else 'B'}{signature[1:]}", 401, f"{algorithm}, broken")
        check(f"{head}.{claims}.", 401, f"{algorithm} without a signature")
    for name, value in (
        ("aud", "other"),
        ("iss", "other"),
        ("exp", str(now - 100)),
        ("exp", ""),
        ("nbf", str(now + 99)),
    ):
        check(make("ES256", **{name: value}), 401, f"{name} {value}")
    old = [make(algorithm) for algorithm in ALGORITHMS]
    ask("/rotate")
    for algorithm in ALGORITHMS:
        check(make(algorithm), 200, f"{algorithm} after a change of keys")
    # Each waits up to a second, until the issuer may be asked again.
    with ThreadPoolExecutor(len(old)) as together:
        list(together.map(lambda token: check(token, 401, "a key that was taken back"), old))


main()
