"""Checks which key exchange a listener chooses for `openssl s_client`, and when it sends a HelloRetryRequest.

It needs OpenSSL 3.5 or newer, so the script on-debian-13 runs it.
"""

import sys
from pathlib import Path

from echo_gateway import Gateway, echo_gateway
from lab.checks import check
from lab.process import run

HYBRID = "X25519MLKEM768"
# The client sends a key share for each group with a star. The result is the group and the number of ClientHellos.
CASES = {
    f"*{HYBRID}:*X25519": (HYBRID, 1),
    f"*X25519:{HYBRID}": (HYBRID, 2),
    "*X25519:P-256": ("X25519", 1),
    "*P-521:X25519": ("X25519", 2),
}
BODY = "sent-and-echoed"
REQUEST = f"POST / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {len(BODY)}\r\n\r\n{BODY}"


def connect(gateway: Gateway, *options: str | Path) -> str:
    address = ["-connect", f"127.0.0.1:{gateway.https}", "-servername", "localhost"]
    return run("openssl", "s_client", *address, "-msg", "-ign_eof", *options, text=REQUEST).stdout


def check_groups(gateway: Gateway, groups: str, group: str, hellos: int) -> None:
    session = gateway.folder / "session"
    variants: dict[str, tuple[str, list[str | Path]]] = {
        "a new session": ("New", ["-sess_out", session]),
        "a resumed session": ("Reused", ["-sess_in", session]),
        "a ClientHello in small records": ("New", ["-max_send_frag", "512"]),
    }
    for variant, (state, options) in variants.items():
        output = connect(gateway, "-groups", groups, *options)
        lines = (f"Negotiated TLS1.3 group: {group}\n", f"Peer Temp Key: {group},")
        is_right = any(line in output for line in lines) and output.count(", ClientHello") == hellos
        is_served = f"{state}, TLSv1.3" in output and BODY in output
        check(f"{groups} gives {group} after {hellos} ClientHellos for {variant}", holds=is_right and is_served)


if __name__ == "__main__":
    with echo_gateway(sys.argv[1]) as node:
        for offer, result in CASES.items():
            check_groups(node, offer, *result)
