"""Other proxies with policies of their own, as far as they are installed."""

from __future__ import annotations

import base64
import json
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any

from proxies import find_wheel, start_caddy, start_envoy, start_nginx  # type: ignore[import-not-found]

if TYPE_CHECKING:
    from collections.abc import Callable

KEY = "a-key-that-only-the-benchmark-has"
PASSWORD = "correct horse"
LUA_MODULES = Path("/usr/lib/nginx/modules")


def encoded(content: bytes) -> str:
    return base64.urlsafe_b64encode(content).decode().rstrip("=")


SECRET = b"a secret that is long enough for it"
KEYS = json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": encoded(SECRET)}]})
ENVOY_TYPES = "type.googleapis.com/envoy.extensions.filters.http"


class Peer:
    """A proxy that has some of the policies, or none of them with the name ""."""

    name = ""
    policies: tuple[str, ...] = ()

    def start(self, directory: str, backend: int, policy: str) -> Any:  # noqa: ANN401
        raise NotImplementedError

    @staticmethod
    def field(policy: str, make_token: Callable[[], str]) -> str:
        """With which it takes requests."""
        match policy:
            case "key":
                return f"apikey: {KEY}"
            case "basic":
                return f"Authorization: Basic {base64.b64encode(f'bench:{PASSWORD}'.encode()).decode()}"
            case _:
                return f"Authorization: Bearer {make_token()}"


class Nginx(Peer):
    """A limit by address, a key in a map, and a password that it hashes for each request, as `openssl passwd -apr1`."""

    name = "nginx"
    policies = ("limit", "key", "basic")

    def start(self, directory: str, backend: int, policy: str) -> Any:  # noqa: ANN401
        hashed = subprocess.run(
            ["openssl", "passwd", "-apr1", PASSWORD], check=True, capture_output=True, text=True
        ).stdout
        Path(directory, "users").write_text(f"bench:{hashed}")
        settings, rules = {
            "limit": (
                "limit_req_zone $binary_remote_addr zone=each:10m rate=1000000r/s;",
                "limit_req zone=each burst=1000000 nodelay;",
            ),
            "key": (
                f'map $http_apikey $consumer {{ default ""; "{KEY}" bench; }}',
                'if ($consumer = "") { return 401; } proxy_set_header X-Consumer-Name $consumer;',
            ),
            "basic": ("", f"auth_basic bench; auth_basic_user_file {directory}/users;"),
        }.get(policy, ("", ""))
        return start_nginx(directory, backend, settings=settings, policy=rules)


class Lua(Peer):
    """With nothing else than the policy: what APISIX and Kong cost at least, which are made of it."""

    name = "Lua"
    policies = ("limit", "key")

    def start(self, directory: str, backend: int, policy: str) -> Any:  # noqa: ANN401
        modules = "".join(f"load_module {LUA_MODULES}/{name}_module.so; " for name in ("ndk_http", "ngx_http_lua"))
        settings = (
            "lua_shared_dict counts 10m; lua_package_path '/usr/share/lua/5.1/?.lua;;'; "
            f"init_by_lua_block {{ consumers = {{ ['{KEY}'] = 'bench' }} }}"
        )
        rules = {
            "limit": "local count = ngx.shared.counts:incr(ngx.var.binary_remote_addr, 1, 0, 1) "
            "if count > 1000000 then return ngx.exit(429) end",
            "key": "local consumer = consumers[ngx.req.get_headers()['apikey']] "
            "if not consumer then return ngx.exit(401) end ngx.req.set_header('X-Consumer-Name', consumer)",
        }.get(policy)
        block = f"access_by_lua_block {{ {rules} }}" if rules else ""
        return start_nginx(directory, backend, modules, settings, block)


class Caddy(Peer):
    """A key that a matcher compares, and a password with bcrypt, which it remembers."""

    name = "Caddy"
    policies = ("key", "basic")

    def __init__(self, binary: str) -> None:
        self.binary = binary

    def start(self, directory: str, backend: int, policy: str) -> Any:  # noqa: ANN401
        rules = ""
        if policy == "key":
            rules = f"  @stranger not header apikey {KEY}\n  respond @stranger 401\n"
        elif policy == "basic":
            command = [self.binary, "hash-password", "--plaintext", PASSWORD]
            hashed = subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()
            rules = f"  basic_auth {{\n    bench {hashed}\n  }}\n"
        return start_caddy(directory, backend, self.binary, rules)


class Envoy(Peer):
    """One limit for all clients, as one by address needs another service; a key; and tokens, which it remembers."""

    name = "Envoy"
    policies = ("limit", "key", "jwt")

    def __init__(self, binary: str) -> None:
        self.binary = binary

    def start(self, directory: str, backend: int, policy: str) -> Any:  # noqa: ANN401
        whole = {"numerator": 100, "denominator": "HUNDRED"}
        bucket = {"max_tokens": 1_000_000, "tokens_per_fill": 1_000_000, "fill_interval": "1s"}
        issuer = {"local_jwks": {"inline_string": KEYS}, "jwt_cache_config": {"jwt_cache_size": 100}}
        terms: dict[str, tuple[str, dict[str, Any]]] = {
            "limit": (
                "local_ratelimit.v3.LocalRateLimit",
                {
                    "stat_prefix": "each",
                    "token_bucket": bucket,
                    "filter_enabled": {"default_value": whole},
                    "filter_enforced": {"default_value": whole},
                },
            ),
            "key": (
                "api_key_auth.v3.ApiKeyAuth",
                {
                    "credentials": [{"key": KEY, "client": "bench"}],
                    "key_sources": [{"header": "apikey"}],
                    "forwarding": {"header": "X-Consumer-Name", "hide_credentials": True},
                },
            ),
            "jwt": (
                "jwt_authn.v3.JwtAuthentication",
                {
                    "providers": {"bench": issuer},
                    "rules": [{"match": {"prefix": "/"}, "requires": {"provider_name": "bench"}}],
                },
            ),
        }
        filters = []
        if policy:
            kind, settings = terms[policy]
            filters = [(policy, {"@type": f"{ENVOY_TYPES}.{kind}", **settings})]
        return start_envoy(directory, backend, backend, self.binary, filters)


def find_peers() -> list[Peer]:
    peers: list[Peer] = [Nginx()]
    if (LUA_MODULES / "ngx_http_lua_module.so").exists():
        peers.append(Lua())
    binary = find_wheel("caddy", "caddy")
    if binary:
        peers.append(Caddy(str(Path(binary).resolve())))
    binary = find_wheel("envoy", "envoy")
    return [*peers, Envoy(str(Path(binary).resolve()))] if binary else peers
