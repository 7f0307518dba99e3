"""A gateway with one route for each backend: the host tells them apart."""

import contextlib
import os
from collections.abc import Container, Iterator, Mapping, Sequence
from pathlib import Path

from lab.certificates import make_certificate
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.process import serving


def host(index: int) -> str:
    """Every address of 127.0.0.0/8 is this machine, so that no client has to resolve a name."""
    return f"127.0.1.{index + 1}"


@contextlib.contextmanager
def gateway(
    binary: str, backends: Mapping[str, Sequence[int]], folder: Path, http2: Container[str] = ()
) -> Iterator[dict[str, str]]:
    """Gives the URL at which each backend is reached, those in `http2` by that version. By HTTPS that is the
    port SECURE_PORT of the environment.
    """
    folder.mkdir()
    web, secure = free_ports(2)
    os.environ["SECURE_PORT"] = str(secure)
    certificate = make_certificate(folder, "clients", "DNS:clients")
    routes: list[dict[str, object]] = [
        {"host": host(index), "path": "/", "upstream": name} for index, name in enumerate(backends)
    ]
    providers: list[dict[str, object]] = []
    if "issuer" in backends:
        place = host(list(backends).index("issuer"))
        routes.append({"host": place, "path": "/private", "upstream": "issuer", "auth": ["issuer"]})
        keys = f"http://127.0.0.1:{backends['issuer'][0]}/keys"
        algorithms = [f"{kind}{bits}" for kind in ("RS", "PS", "ES", "HS") for bits in (256, 384, 512)] + ["EdDSA"]
        settings = {"issuer": "issuer", "audiences": ["shop"], "keys": keys, "algorithms": algorithms}
        providers.append({"name": "issuer", "type": "jwt", **settings})
    if "sign-on" in backends:
        place = host(list(backends).index("sign-on"))
        routes.append({"host": place, "path": "/private", "upstream": "sign-on", "auth": ["sign-on"]})
        asked = {"upstream": "sign-on", "path": "/oauth2/auth", "copyHeaders": ["X-Auth-Request-User"]}
        providers.append({"name": "sign-on", "type": "forward", **asked, "signIn": "/oauth2/start?rd={url}"})
    configuration = {
        "listeners": [
            {"name": "web", "port": web, "http2": True},
            {"name": "secure", "port": secure, "tls": {"certificates": [certificate.files]}},
        ],
        "routes": routes,
        "authProviders": providers,
        "upstreams": [
            {
                "name": name,
                "backends": [{"address": f"127.0.0.1:{port}"} for port in ports],
                "health": {"type": "none"},
                "protocol": "http2" if name in http2 else "http1",
            }
            for name, ports in backends.items()
        ],
    }
    cluster = Cluster(binary, folder)
    cluster.write("gateway.json5", configuration)
    listen = {"web": f"0.0.0.0:{web}", "secure": f"0.0.0.0:{secure}"}
    cluster.configure([listen], virtualAddress=None, accessLog={"to": "file", "path": str(folder / "access.log")})
    with serving([binary, "run", "--config", str(folder / "gw1.json5")], web, folder):
        yield {name: f"http://{host(index)}:{web}" for index, name in enumerate(backends)}
