"""Sends the same requests to HAProxy or nginx and to gwnode with the converted file, and compares the outcomes.

The configurations are those of Tests/Corpus/convert and seeded random ones. All runs in a network namespace of its own,
so their ports are free.
"""

import argparse
import collections
import json
import os
import re
import sys
import urllib.parse
from pathlib import Path

import behaviour
import generated
import traffic
from lab import ROOT
from lab.certificates import make_certificate, openssl
from lab.checks import check
from lab.cluster import Cluster
from lab.network import enter_namespaces, on
from lab.php import serving_php
from lab.process import run, serving

SERVER = Path("/srv")
READY = 7999
PASSWORD = "sesame"
SCRIPT = """<?php $names = ['SCRIPT_NAME', 'REQUEST_URI', 'PATH_INFO', 'APP_SECRET'];
echo json_encode([...array_map(fn($name) => $_SERVER[$name] ?? '', $names), $_GET]);"""
FILES = {
    **{f"site/{name}": name for name in ("index.html", "docs/guide.html", "static/site.css", "private/notes.txt")},
    **{f"blog/{name}.php": SCRIPT for name in ("index", "wp-login", "wp-admin/index", "uploads/shell", "cache/run")},
    "blog/style.css": "style",
    "empty/.keep": "",
}
NGINX = """load_module /usr/lib/nginx/modules/ngx_stream_module.so;
daemon off; master_process off; user root; pid nginx.pid; error_log stderr; events {}
"""


def prepare_machine():
    on(None, f"mount -t tmpfs tmpfs {SERVER}")
    on(None, "mount -t tmpfs tmpfs /var/lib/nginx")
    on(None, "ip route add local 10.0.0.0/8 dev lo")
    for name, text in FILES.items():
        (SERVER / name).parent.mkdir(parents=True, exist_ok=True)
        (SERVER / name).write_text(text)
    for name in ("tls", "work", "bin"):
        (SERVER / name).mkdir()
    (SERVER / "work/fastcgi.conf").symlink_to("/etc/nginx/fastcgi.conf")
    (SERVER / "staff.htpasswd").write_bytes(b"anna:" + openssl("passwd", "-apr1", PASSWORD))
    certificate = make_certificate(SERVER / "tls", "site", "DNS:example.org")
    certificate.bundle()
    traffic.start_backends(certificate)
    behaviour.start_backends()


def serving_original(path):
    """The original gets one more listener, which refuses nobody and so shows that it has started."""
    work = SERVER / "work"
    if path.suffix == ".cfg":
        (work / "ready.cfg").write_text(f"defaults\nfrontend ready\n  bind :{READY}\n  mode http\n")
        command = ["haproxy", "-db", "-f", str(path), "-f", "ready.cfg"]
    else:
        outer, inner = (f"include {path};", "") if "stream {" in path.read_text() else ("", f"include {path};")
        (work / "nginx.conf").write_text(
            f"{NGINX} {outer} http {{ access_log off; {inner} server {{ listen {READY}; }} }}"
        )
        command = ["nginx", "-e", "stderr", "-p", str(work), "-c", "nginx.conf"]
    return serving(command, READY, work)


def ask_original(path, requests):
    with serving_original(path):
        return {request: traffic.send(request) for request in {*requests, *map(normalized, requests)}}


def apply(cluster, conversion):
    """Runs the commands that the conversion prints, as its user would."""
    (cluster.folder / "gateway.json5").write_text(conversion["gatewayFile"])
    environment = f"cd {cluster.folder}; export PATH={SERVER}/bin:$PATH GWNODE_ADMIN={cluster.admin(1)}"
    for command in conversion["commands"]:
        if not command.startswith(("gwnode init", "gwnode join")):
            # The user has a terminal, and agrees that the file replaces an unrelated one.
            confirmed = command.replace("gwnode config apply", "gwnode config apply --yes")
            run("bash", "-eo", "pipefail", "-c", f"{environment}; {confirmed}", text=PASSWORD)


def normalized(request):
    path, mark, query = request.target.partition("?")
    path = re.sub("%[67].", lambda match: urllib.parse.unquote(match[0]), path.removeprefix("/x/.."))
    return request._replace(target=re.sub("^//", "/", path) + mark + query)


def judge(text, request, originals, converted):
    """Returns "same", or the name of a difference that docs/start/convert.md lists. Returns None for any other."""
    original, usual = originals[request], originals[normalized(request)]
    target = normalized(request).target
    path, both_refuse = target.partition("?")[0], converted.is_refusal and usual.is_refusal
    adds_slash = usual.status == 301 and usual.location.startswith(f"{path}/")
    # The first that holds decides, so nothing below None can excuse a request that should have been refused.
    verdicts = {
        "same": converted == original,
        "the backend gets methods that files do not allow": usual.status == 405 and "try_files" in text,
        None: converted.is_admitted and original.is_refusal and usual.is_refusal,
        "a backend might read the path as a protected one": converted.status == 400
        and (usual.is_refusal or re.search("shop|[A-Z]|[.]php", target)),
        "another status for a refusal": both_refuse
        and ({converted.status, usual.status} <= {0, 401, 403} or 405 in (converted.status, usual.status)),
        "a directory without an index gets 404": both_refuse and path.endswith("/") and "root" in text,
        "a directory gets no final slash": adds_slash and ("fastcgi" in text or converted.status == 405),
        "the path is normalized": request != normalized(request)
        and (converted.status, converted.content[:5]) == (usual.status, usual.content[:5]),
        "named by the configuration": any(re.search(pattern, target) for pattern in traffic.hints(text, "differs")),
    }
    return next((verdict for verdict, holds in verdicts.items() if holds), None)


def convert(cluster, path):
    return json.loads(run(cluster.binary, "convert", "--format", "json", path, check=False).stdout)


def observe_originals(only):
    observations = {}
    for name, text in behaviour.CONFIGURATIONS.items():
        if only in name:
            path = SERVER / "work" / name
            path.write_text(text)
            with serving_original(path):
                observations[path] = behaviour.observe()
    return observations


def compare_behaviour(cluster, originals):
    found = {}
    for path, original in originals.items():
        apply(cluster, convert(cluster, path))
        found[path.name] = behaviour.differences(original, behaviour.observe())
    check(f"failures, headers, sizes and timeouts agree: {found}", holds=not any(found.values()))


def compare(cluster, paths, count):
    conversions = {path: convert(cluster, path) for path in paths}
    open_ones = [path for path in paths if not conversions[path]["complete"]]
    for path in open_ones:
        reasons = {
            note
            for entry in conversions[path]["directives"]
            if entry["outcome"] == "unconverted"
            for note in entry["notes"]
        }
        # Random rules can need two regular expressions on one route.
        check(
            f"{path.name} names what it lacks: {reasons}",
            holds="random" in path.name and all("two tests" in reason for reason in reasons),
        )
    check(f"{len(open_ones)} of {len(paths)} need a decision", holds=len(open_ones) <= len(paths) // 4)
    requests = {
        path: list(traffic.requests_for(path.read_text(), path.name, count)) for path in paths if path not in open_ones
    }
    originals = {path: ask_original(path, requests[path]) for path in requests}
    cluster.start(1)
    cluster.wait_for_leader()
    verdicts, failures = collections.Counter(), []
    for path, sent in requests.items():
        check(f"{path.name} is converted without its password", holds=PASSWORD not in json.dumps(conversions[path]))
        apply(cluster, conversions[path])
        if '"failover"' in conversions[path]["gatewayFile"]:
            cluster.wait_for_status(0)
        found = []
        for request in sent:
            converted = traffic.send(request)
            verdicts[verdict := judge(path.read_text(), request, originals[path], converted)] += 1
            if verdict is None:
                found.append(f"{path.name}: {request}\n  original  {originals[path][request]}\n  converted {converted}")
        failures += found[:4]
    print(*failures, sep="\n")
    check(f"{len(requests)} configurations agree: {dict(verdicts)}", holds=not failures)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("--seeds", type=int, default=10, help="random configurations for each program")
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--requests", type=int, default=200, help="for each configuration")
    parser.add_argument("--only", default="", help="a part of the names of the configurations to try")
    options = parser.parse_args()
    enter_namespaces(or_skip="conversions")
    prepare_machine()
    (SERVER / "bin/gwnode").symlink_to(options.binary)
    paths = sorted((ROOT / "Tests/Corpus/convert").glob("[hn]*-*"))
    for seed in range(options.first, options.first + options.seeds):
        for name, text in (
            (f"random-{seed}.cfg", generated.haproxy(seed)),
            (f"random-{seed}.conf", generated.nginx(seed)),
        ):
            paths.append(SERVER / "work" / name)
            paths[-1].write_text(text)
    with Cluster(options.binary, SERVER / "work") as cluster, serving_php(SERVER, "php"):
        cluster.configure(
            [None], gatewayFile=None, virtualAddress=None, fileRoots=["/srv/site", "/srv/blog", "/srv/empty"]
        )
        # The originals need their ports before the node takes them.
        observations = observe_originals(options.only)
        compare(cluster, [path for path in paths if options.only in path.name], options.requests)
        compare_behaviour(cluster, observations)


if __name__ == "__main__":
    sys.exit(main())
