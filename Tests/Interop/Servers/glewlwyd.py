"""Glewlwyd, a real OpenID Connect provider, with the client `gateway` and the user anna."""

import contextlib
import json
import sqlite3
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from lab.browser import Browser
from lab.certificates import openssl
from lab.ports import free_ports
from lab.process import serving
from sign_in import CLIENT_SECRET

PASSWORD = "the-password-of-anna"

# Glewlwyd's own login page is in other packages. This one makes the same calls to its API.
LOGIN_PAGE = """<!doctype html><input id=password><button id=login>Log in</button><script>
const call = (method, path, body) =>
  fetch(path, {method, headers: {"Content-Type": "application/json"}, body: JSON.stringify(body)});
const query = new URLSearchParams(location.search);
login.onclick = async () => {
  login.disabled = true;
  await call("POST", "/api/auth/", {username: "anna", password: password.value});
  await call("PUT", "/api/auth/grant/gateway", {scope: query.get("scope")});
  location = query.get("callback_url") + "&g_continue";
};
</script>"""


def log_in(browser: Browser) -> None:
    browser.run("if (window.login) { password.value = arguments[0]; login.click() }", PASSWORD)


def write_settings(package: Path, folder: Path, port: int) -> None:
    schema = package / "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3"
    with contextlib.closing(sqlite3.connect(folder / "db")) as database:
        database.executescript(schema.read_text())
    (folder / "login.html").write_text(LOGIN_PAGE)
    modules = {"user": "user", "client": "client", "user_auth_scheme": "scheme", "plugin": "plugin"}
    settings = {f"{key}_module_path": f"{package}/usr/lib/glewlwyd/{name}" for key, name in modules.items()}
    settings |= {"bind_address": "127.0.0.1", "external_url": f"http://127.0.0.1:{port}", "api_prefix": "api"}
    settings |= {"login_url": "login.html", "static_files_path": f"{folder}/", "log_mode": "console"}
    settings |= {"admin_scope": "g_admin", "profile_scope": "g_profile", "hash_algorithm": "SHA512"}
    lines = [f'{key}="{value}"' for key, value in settings.items()]
    lines += [f"port={port}", "cookie_secure=0", f'database={{type="sqlite3"; path="{folder}/db"}}']
    lines += ['static_files_mime_types=({extension=".html"; mime_type="text/html"})']
    (folder / "settings").write_text("\n".join(lines) + "\n")


@contextlib.contextmanager
def glewlwyd(package: Path, folder: Path, redirect_uri: str) -> Iterator[str]:
    """Runs the unpacked Debian package, and yields the issuer's URL."""
    (port,) = free_ports(1)
    api = f"http://127.0.0.1:{port}/api"
    folder.mkdir()
    write_settings(package, folder, port)
    opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())

    def post(path: str, **document: object) -> None:
        request = urllib.request.Request(api + path, json.dumps(document).encode())
        request.add_header("Content-Type", "application/json")
        opener.open(request, timeout=30).close()

    key = openssl("genrsa", "2048")
    parameters = {
        "iss": f"{api}/oidc",
        "jwt-type": "rsa",
        "jwt-key-size": "256",
        "key": key.decode(),
        "cert": openssl("rsa", "-pubout", data=key).decode(),
        "jwks-show": True,
        "auth-type-code-enabled": True,
        "auth-type-refresh-enabled": True,
        "pkce-allowed": True,
        "pkce-required": True,
        "subject-type": "public",
        "email-claim": "mandatory",
        "allowed-scope": ["openid", "email", "profile"],
        "access-token-duration": 3600,
        "refresh-token-duration": 3600,
        "code-duration": 600,
    }
    with serving([f"{package}/usr/bin/glewlwyd", "-c", "settings"], port, folder):
        # A new database has this administrator, as Glewlwyd's manual says.
        post("/auth/", username="admin", password="password")
        post("/mod/plugin/", module="oidc", name="oidc", display_name="oidc", parameters=parameters)
        client = {"confidential": True, "client_secret": CLIENT_SECRET, "redirect_uri": [redirect_uri]}
        client |= {"authorization_type": ["code"], "token_endpoint_auth_method": ["client_secret_basic"]}
        post("/client/", client_id="gateway", name="gateway", enabled=True, scope=[], **client)
        user = {"password": PASSWORD, "email": "anna@example.org", "scope": ["openid", "g_profile"]}
        post("/user/", username="anna", enabled=True, **user)
        yield f"{api}/oidc"
