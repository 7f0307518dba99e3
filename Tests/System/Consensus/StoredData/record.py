"""Makes data sets for Tests/Corpus/released with a released program. The README of that folder has the commands."""

import argparse
import base64
import json
import os
import shutil
import ssl
import tempfile
import urllib.request
from functools import partial
from pathlib import Path
from typing import Any

from lab.certificates import make_certificate
from lab.checks import check
from lab.pebble import Authority
from lab.process import ending_descendants, run
from lab.waiting import wait_for
from testbed import CHECK_MARKER, CORPUS, TLS_PORT, WEB_PORT, StoredCluster, backends, responds, served_certificate

FIRST, SECOND, THIRD = (f"127.0.0.1:{port}" for port in (15031, 15032, 15033))
JOURNAL_ENTRIES = 256
HISTORY_REVISIONS = 20
CERTIFICATE_DAYS = 36_500


class Recording:
    """A cluster, its gateway file, and what the suite will expect of its data."""

    def __init__(self, cluster: StoredCluster, **settings: object) -> None:
        self.cluster, self.folder, self.command = cluster, cluster.folder, cluster.check_output
        self.gateway: dict[str, Any] = {
            "listeners": [{"name": "web", "port": 15000}],
            "routes": [{"path": "/", "upstream": "app"}],
            "upstreams": [{"name": "app", "backends": [{"address": address} for address in (FIRST, SECOND, THIRD)]}],
        }
        self.expected: dict[str, Any] = {"keys": {}, "requests": [], "certificates": {}, "tokens": []}
        self.backup_options: list[str] = []
        (self.folder / "backups").mkdir()
        (self.folder / "data").mkdir()
        (self.folder / "data/encryption.key").touch(0o600)
        (self.folder / "data/encryption.key").write_bytes(base64.b64encode(os.urandom(32)) + b"\n")
        for node in cluster.nodes:
            cluster.settings[node] = {
                "cluster": "three-node",
                "dataDirectory": f"data/gw{node}",
                "encryptionKey": "data/encryption.key",
                "listen": {"web": f"127.0.0.1:{WEB_PORT + node - 1}", "secure": f"127.0.0.1:{TLS_PORT + node - 1}"},
                "timing": "calm",
                **settings,
            }
            cluster.write(f"gw{node}.json5", cluster.node_file(node))
        cluster.write("gateway.json5", self.gateway)

    def start(self) -> None:
        self.cluster.start(*self.cluster.nodes)
        self.cluster.wait_until_connected()

    def apply(self, *arguments: str, padding: int = 0) -> None:
        (self.folder / "next.json5").write_text(json.dumps(self.gateway) + " " * padding + "\n")
        self.command("config", "apply", "next.json5", *arguments)

    def command_with_input(self, *arguments: str, text: str) -> None:
        run(self.cluster.binary, *arguments, "--admin", self.cluster.admin(1), text=text)

    def put_key(self, name: str, value: bytes) -> None:
        (self.folder / "value").write_bytes(value)
        self.command("keys", "put", name, "--file", "value")
        self.expected["keys"][name] = value.hex()

    def expect_response(self, path: str, status: int, **details: object) -> None:
        self.expected["requests"].append({"path": path, "status": status, **details})

    def expect_certificate(self, host: str, *, unlike: str = "") -> None:
        def served() -> str | None:
            return fingerprint if (fingerprint := served_certificate(host)) != unlike else None

        self.expected["certificates"][host] = wait_for(f"a certificate for {host}", served, ignoring=(OSError,))

    def checkpoint(self, name: str) -> None:
        """Keeps a backup of a state that later changes overwrite, for the comparison with the replayed log."""
        self.command("snapshot", "save", f"backups/{name}.snapshot", *self.backup_options)

    def save(self, name: str, level: int, *extra_files: str) -> None:
        """Stops the cluster and writes its data set."""
        cluster, target = self.cluster, CORPUS / name
        for request in self.expected["requests"]:
            wait_for(str(request), partial(responds, request), ignoring=(OSError,))
        check(f"{name} is at level {level}", holds=cluster.level() == level)
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir()
        self.command("snapshot", "save", str(target / "cluster.snapshot"), *self.backup_options, via=[1])
        (target / "config-shown.json5").write_text(cluster.execute("config", "show").stdout)
        observed = {
            "level": level,
            "revisions": [entry["revision"] for entry in cluster.document("/v1/config/history")["revisions"]],
            "backends": cluster.backend_settings(),
            "drained": cluster.drained_nodes(),
            "backupHasKey": bool(self.backup_options),
        }
        (target / "expected.json").write_text(json.dumps(observed | self.expected, indent=2) + "\n")
        cluster.stop(*cluster.nodes)
        files = ["data", "backups", "gateway.json5", *(f"gw{node}.json5" for node in cluster.nodes), *extra_files]
        run("tar", "-cJf", target / "cluster.tar.xz", "-C", self.folder, *files)


def fill_journal(recording: Recording) -> None:
    """From here on each event evicts another, and the level decides which."""
    for _ in range(JOURNAL_ENTRIES // 2):
        recording.command("backend", "drain", "app", THIRD)
        recording.command("backend", "enable", "app", THIRD)


def fill_history(recording: Recording, level: int) -> None:
    """The large files exceed the history's size at level 1, but not above it. Small ones then displace them."""
    for number in range(6):
        recording.apply(padding=900_000 + number)
    recording.checkpoint(f"large-history-{level}")
    for number in range(HISTORY_REVISIONS + 1):
        recording.apply(padding=number)


def roll_back_removal(recording: Recording, level: int) -> None:
    """The level decides whether a disabled backend and a selected one get their settings back."""
    recording.command("backend", "disable", "app", SECOND)
    if level >= 3:
        wait_for("a selection", lambda: recording.cluster.run("backend", "select", "db", SECOND)[0] == 0)
    upstreams = recording.gateway["upstreams"]
    recording.gateway["upstreams"] = [
        upstream | {"backends": [backend for backend in upstream["backends"] if backend["address"] != SECOND]}
        for upstream in upstreams
    ]
    recording.apply()
    recording.checkpoint(f"removal-{level}")
    recording.command("config", "rollback")
    recording.checkpoint(f"rollback-{level}")
    recording.gateway["upstreams"] = upstreams


def use_first_level(recording: Recording) -> None:
    recording.put_key("flags/checkout", b"on")
    recording.put_key("blob/binary", b"\x00\xff\xc3\xa9\n")
    recording.command("keys", "put", "gone", "soon")
    recording.command("keys", "delete", "gone")
    fill_journal(recording)
    fill_history(recording, 1)
    recording.command("backend", "drain", "app", THIRD)
    recording.command("node", "drain", "gw3")
    recording.expect_response("/", 200)


def use_second_level(recording: Recording) -> None:
    authority = Authority(recording.folder, WEB_PORT, TLS_PORT, "127.0.0.1", CERTIFICATE_DAYS * 86_400)
    acme = {"directory": f"https://127.0.0.1:{authority.port}/dir", "names": ["shop.example.org"]}
    recording.gateway["listeners"].append({"name": "secure", "port": 15004, "tls": {"acme": acme}})
    recording.gateway["routes"].append({"path": "/private", "upstream": "app", "auth": ["key", "basic"]})
    recording.backup_options = ["--passphrase-file", "passphrase"]
    # Nodes read the certificates that they trust when they start.
    recording.cluster.stop(*recording.cluster.nodes)
    recording.start()
    recording.apply("--message", "consumers and a certificate")
    trust = ssl.create_default_context(cadata=authority.root_certificate().decode())
    wait_for("an ACME certificate", lambda: served_certificate("shop.example.org", trust), ignoring=(OSError,))
    recording.expect_certificate("shop.example.org")
    authority.close()

    recording.command("consumers", "add", "mobile", "--group", "partners")
    key = recording.command("consumers", "key", "mobile").split()[-1]
    recording.command_with_input("consumers", "password", "mobile", text="a sample password\n")
    password = base64.b64encode(b"mobile:a sample password").decode()
    recording.expect_response("/private", 200, headers={"apikey": key})
    recording.expect_response("/private", 200, headers={"Authorization": f"Basic {password}"})
    recording.expect_response("/private", 401, headers={"apikey": "gw_wrong"})
    fill_history(recording, 2)


def store_certificate(recording: Recording) -> None:
    host = "stored.example.org"
    certificate = make_certificate(recording.folder, "stored", f"DNS:{host}", days=CERTIFICATE_DAYS)
    recording.command("certificates", "add", "stored", str(certificate.path), str(certificate.key))
    recording.gateway["listeners"][1]["tls"]["certificates"] = ["stored"]
    recording.apply()
    fingerprints = recording.expected["certificates"]
    recording.expect_certificate(host, unlike=fingerprints.get(host, fingerprints["shop.example.org"]))


def use_third_level(recording: Recording) -> None:
    recording.command("members", "secure")
    recording.command_with_input("secrets", "set", "api", text="a sample secret\n")
    store_certificate(recording)
    headers = {"set": {"X-Secret": "${secret:api}"}}
    recording.gateway["routes"].append({"path": "/secret", "upstream": "app", "requestHeaders": headers})
    recording.gateway["routes"].append({"path": "/db", "upstream": "db"})
    recording.gateway["upstreams"].append(
        {"name": "db", "algorithm": "failover", "backends": [{"address": FIRST}, {"address": SECOND}]}
    )
    recording.cluster.write("team.json5", {"routes": [{"path": "/team", "respond": {"status": 203, "body": "team"}}]})
    recording.apply("team.json5")
    recording.command("tokens", "create", "monitor", "--role", "read")
    recording.expected["tokens"].append("monitor")
    recording.expect_response("/secret", 200, body="a sample secret")
    recording.expect_response("/team", 203, body="team")


def use_fourth_level(recording: Recording) -> None:
    recording.gateway["pauseTolerance"] = "2s"
    recording.gateway["virtualAddresses"] = [{"address": "127.0.0.100", "needs": ["app"], "prefer": "gw2"}]
    recording.apply()
    recording.command("node", "undrain", "gw3")
    recording.command("node", "drain", "gw3", "--wait")
    store_certificate(recording)


def use_fifth_level(recording: Recording) -> None:
    recording.gateway["upstreams"][0]["timeouts"] = {"keepAlive": "0s"}
    recording.apply()
    # From this level, the cluster keeps the certificate that this one replaces.
    store_certificate(recording)
    recording.expect_response("/db", 200, body=SECOND.partition(":")[2])


# Each step uses what its level adds, which raises the cluster to that level.
LEVEL_STEPS = (use_first_level, use_second_level, use_third_level, use_fourth_level, use_fifth_level)


def record_levels(program: str, folder: Path, commit: str) -> None:
    """Takes one cluster through all levels, and saves it at each."""
    trust = {"SSL_CERT_FILE": str(folder / "pebble.crt")}
    recording = Recording(StoredCluster(program, folder, 3, os.environ | trust))
    for level, step in enumerate(LEVEL_STEPS, 1):
        recording.start()
        step(recording)
        roll_back_removal(recording, level)
        recording.save(f"{commit}-level-{level}", level)


def record_ungranted_check(program: str, folder: Path, commit: str) -> None:
    """Only the check program tells the primary from the standby. Needs 0.3.0, whose grants allow any program."""
    script = folder / "check-primary"
    script.write_text(f'#!/bin/sh\n: >"${{0%/*}}/{CHECK_MARKER}"\n[ "$2" = 15032 ]\n')
    script.chmod(0o755)
    recording = Recording(StoredCluster(program, folder, 1), checks={"primary": {"path": "./check-primary"}})
    recording.start()
    recording.gateway["parts"] = [{"name": "shop", "hosts": ["shop.example.org"], "backends": ["127.0.0.0/8"]}]
    upstream = {"name": "orders", "algorithm": "failover", "backends": [FIRST, SECOND]}
    routes = [{"host": "shop.example.org", "path": "/", "upstream": "orders"}]
    health = {"type": "program", "name": "primary"}
    recording.cluster.write("shop.json5", {"routes": routes, "upstreams": [upstream | {"health": health}]})
    recording.apply("shop.json5")
    recording.cluster.write("corrected.json5", {"routes": routes, "upstreams": [upstream]})
    recording.expect_response("/", 200, headers={"Host": "shop.example.org"}, body="15032")
    correction = ["--part", "shop", "corrected.json5"]
    recording.expected["obstacle"] = {"names": ["shop", "orders"], "correction": correction, "runsCheck": True}
    recording.save(f"{commit}-ungranted-check", 4, "corrected.json5", script.name)


def record_literal_secret(program: str, folder: Path, commit: str) -> None:
    """Needs a release before 0.2.0, whose admin API takes a reference to a secret for text."""
    recording = Recording(StoredCluster(program, folder, 1), timing=None)
    recording.start()
    recording.gateway["routes"][0]["requestHeaders"] = {"set": {"X-Secret": "${secret:x}"}}
    text = json.dumps(recording.gateway) + "\n"
    url = f"http://{recording.cluster.admin(1)}/v1/config"
    urllib.request.urlopen(urllib.request.Request(url, text.encode(), method="PUT")).close()
    (folder / "corrected.json5").write_text(text.replace("${secret:x}", "plain"))
    recording.expect_response("/", 200, body="${secret:x}")
    recording.expected["obstacle"] = {"names": ["${secret:x}"], "correction": ["corrected.json5"], "runsCheck": False}
    recording.save(f"{commit}-literal-secret", 2, "corrected.json5")


def main() -> None:
    kinds = {
        "levels": record_levels,
        "ungranted-check": record_ungranted_check,
        "literal-secret": record_literal_secret,
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=kinds)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("commit", help="the program's commit, with which the names of the data sets start")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="gwnode-record-") as directory, ending_descendants(), backends():
        kinds[options.kind](options.program, Path(directory), options.commit)


main()
