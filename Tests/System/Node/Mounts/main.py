"""Hangs the mounts and disks that a node uses. Everything else must keep working. Argument: the binary."""

import contextlib
import http.client
import os
import shutil
import signal
import socket
import ssl
import sys
import tempfile
from pathlib import Path

from lab.certificates import make_certificate
from lab.checks import check, skip
from lab.cluster import Cluster
from lab.network import enter_namespaces
from lab.process import run, send_signal
from lab.troubles.disks import Share, Storage
from lab.waiting import TIMEOUT, wait_for

HTTP, HTTPS = ("127.0.0.1", 8080), ("127.0.0.1", 8443)
LISTEN = {"http": "127.0.0.1:8080"}
GATEWAY = {"listeners": [{"name": "http", "port": 80}], "routes": [{"path": "/", "respond": {"status": 200}}]}


def is_served(path="/"):
    with contextlib.closing(http.client.HTTPConnection(*HTTP, timeout=TIMEOUT)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status == 200


def presents(pem):
    return ssl.get_server_certificate(HTTPS, timeout=TIMEOUT) == pem


def start(cluster, gateway):
    cluster.write("gateway.json5", gateway)
    cluster.start(*cluster.nodes)
    wait_for("a response", is_served, ignoring=(OSError,))


def problems(cluster):
    return " ".join(problem["what"] for problem in cluster.status(1)["problems"])


def wait_for_mention(cluster, path):
    wait_for(f"a status that names {path}", lambda: str(path) in problems(cluster), ignoring=(KeyError,))


def wait_for_recovery(cluster, path):
    wait_for(f"a status without {path}", lambda: str(path) not in problems(cluster), ignoring=(KeyError,))


def thread_count(cluster):
    return len(list(Path(f"/proc/{cluster.processes[1].pid}/task").iterdir()))


def certificates_hang(cluster, share):
    certificate = make_certificate(share.path, "site", "DNS:site.test")
    pem, bundle = certificate.path.read_text(), certificate.bundle()
    links = cluster.folder / "links"
    links.mkdir()
    for number in range(50):
        (links / f"{number}.pem").symlink_to(shutil.copy(bundle, share.path / f"{number}.pem"))
    secure = {
        "name": "https",
        "port": 443,
        "tls": {"certificates": [certificate.files], "certificateDirectory": str(links)},
    }
    gateway = GATEWAY | {"listeners": [*GATEWAY["listeners"], secure]}
    cluster.configure([LISTEN | {"https": "127.0.0.1:8443"}], workers=1)
    start(cluster, gateway)
    threads = thread_count(cluster)

    trouble = share.hung()
    wait_for_mention(cluster, "does not respond")
    cluster.write("gateway.json5", gateway | {"routes": [{"path": "/new", "respond": {"status": 200}}]})
    cluster.check_output("config", "apply", "--yes", "gateway.json5")
    check("a change takes effect while certificates hang", holds=is_served("/new") and not is_served())
    check("the loaded certificate stays in use", holds=presents(pem))
    check("hung files do not take a thread each", holds=thread_count(cluster) < threads + 20)
    trouble.repair()
    wait_for_recovery(cluster, "does not respond")

    # The kernel cannot end a process whose request a FUSE server has already accepted, so the node stops first.
    cluster.stop(1)
    trouble = share.hung()
    cluster.start(1)
    wait_for("plain HTTP after a start", lambda: is_served("/new"), ignoring=(OSError,))
    trouble.repair()
    wait_for("HTTPS after the repair", lambda: presents(pem), ignoring=(OSError,))
    wait_for_recovery(cluster, "does not respond")


def the_certificate_directory_is_unmounted(cluster, _):
    certificate = make_certificate(cluster.folder, "site", "DNS:site.test")
    pem, directory = certificate.path.read_text(), cluster.folder / "certificates"
    directory.mkdir()
    run("mount", "-t", "tmpfs", "tmpfs", directory)
    shutil.copy(certificate.bundle(), directory / "site.pem")
    secure = {"name": "https", "port": 443, "tls": {"certificateDirectory": str(directory)}}
    cluster.configure([LISTEN | {"https": "127.0.0.1:8443"}], workers=1)
    start(cluster, GATEWAY | {"listeners": [*GATEWAY["listeners"], secure]})
    run("umount", "--lazy", directory)
    wait_for_mention(cluster, "mount it again")
    check("its certificate stays in use", holds=presents(pem))


def the_node_certificate_hangs(cluster, share):
    cluster.configure([LISTEN, None], tls=True, workers=1)
    certificate = cluster.folder / "node-1.crt"
    certificate.symlink_to(shutil.move(certificate, share.path))
    start(cluster, GATEWAY)
    share.hung()
    wait_for_mention(cluster, certificate)
    cluster.restart(2)
    cluster.wait_until_connected()


def the_access_log_is_missing_and_hangs(cluster, share):
    log, public = share.path / "logs/access.log", cluster.folder / "public"
    public.mkdir()
    for name in ("index.html", "unread"):
        (public / name).touch()
    roots = [str(share.path / "other"), str(public)]
    cluster.configure([LISTEN], workers=1, accessLog={"to": "file", "path": str(log)}, fileRoots=roots)
    start(cluster, GATEWAY | {"routes": [{"path": "/", "files": str(public)}]})
    wait_for_mention(cluster, log)
    log.parent.mkdir()
    wait_for("the first line", log.read_text, ignoring=(OSError,))
    wait_for_recovery(cluster, log)

    trouble = share.hung()
    wait_for_mention(cluster, log)
    check("local files are served while the log hangs", holds=is_served("/unread"))
    cluster.check_output("upgrade")
    check("and after a reload", holds=is_served("/unread?reloaded"))
    trouble.repair()
    wait_for("the queued line", lambda: "reloaded" in log.read_text())
    send_signal(signal.SIGKILL, [cluster.status(1)["nodes"][0]["pid"]])


def a_root_and_a_check_program_hang(cluster, share):
    remote, public = share.path / "site", cluster.folder / "public"
    for root in (remote, public):
        root.mkdir()
        (root / "page").touch()
    program = shutil.copy("/bin/true", share.path)
    script = cluster.folder / "script"
    script.touch(0o755)
    script.write_text(f"#!{program}\n")
    programs = {"remote": {"path": program}, "script": {"path": str(script)}}
    checks = {name: {"type": "program", "name": name} for name in programs} | {"local": {"type": "tcp"}}
    upstreams = [{"name": name, "backends": ["127.0.0.1:9000"], "health": health} for name, health in checks.items()]
    routes = [{"path": "/remote", "files": str(remote)}, {"path": "/local", "files": str(public)}, *GATEWAY["routes"]]
    cluster.configure([LISTEN], workers=1, fileRoots=[str(remote), str(public)], checks=programs)

    def health():
        return {upstream["name"]: upstream["backends"][0]["healthy"] for upstream in cluster.status(1)["upstreams"]}

    with contextlib.ExitStack() as sockets:
        backend = sockets.enter_context(socket.create_server(("127.0.0.1", 9000)))
        start(cluster, GATEWAY | {"routes": routes, "upstreams": upstreams})
        wait_for("healthy backends", lambda: health() == dict.fromkeys(checks, True))
        share.hung()
        for number in range(200):
            client = sockets.enter_context(socket.create_connection(HTTP))
            client.sendall(f"GET /remote/{number} HTTP/1.1\r\nHost: test\r\n\r\n".encode())
        wait_for_mention(cluster, program)
        wait_for_mention(cluster, script)
        check("another root is served", holds=is_served("/local/page"))
        backend.close()
        wait_for(
            "the failure of the other check only", lambda: health() == {"remote": True, "script": True, "local": False}
        )


def the_data_disk_freezes(cluster, _):
    storage = Storage(cluster.folder)
    cluster.environment = os.environ | storage.environment
    cluster.configure([LISTEN], workers=1, encryptionKey="cluster.key")
    start(cluster, GATEWAY)
    cluster.check_output("encryption-key", "rotate")
    key = cluster.folder / "cluster.key"
    text = key.read_text()
    trouble = storage.frozen()
    key.unlink()
    wait_for_mention(cluster, key)
    check("requests are served while a write hangs", holds=is_served())
    trouble.repair()
    wait_for_recovery(cluster, key)
    check("the key is written afterwards", holds=key.read_text() == text)


def a_hook_is_missing_at_a_restart(cluster, share):
    hook = Path(shutil.copy("/bin/true", share.path))
    cluster.configure([LISTEN], workers=1, scalingHook={"path": str(hook)})
    start(cluster, GATEWAY)
    cluster.stop(1)
    hook.unlink()
    start(cluster, GATEWAY)
    check("the log names the hook", holds="scalingHook.path" in cluster.log_tails(100))


def run_scenario(scenario):
    with tempfile.TemporaryDirectory() as folder, Cluster(sys.argv[1], Path(folder)) as cluster:
        share = Share(cluster.folder)
        try:
            scenario(cluster, share)
        except Exception as error:
            error.add_note(cluster.log_tails())
            raise
        finally:
            share.server.kill()
            run("umount", "--lazy", "--no-canonicalize", share.path)
    print(f"ok: {scenario.__name__.replace('_', ' ')}", flush=True)


def main():
    if not os.access("/dev/fuse", os.W_OK):
        skip("mounts", "needs FUSE")
        return
    enter_namespaces(or_skip="mounts")
    run_scenario(certificates_hang)
    run_scenario(the_certificate_directory_is_unmounted)
    run_scenario(the_node_certificate_hangs)
    run_scenario(a_root_and_a_check_program_hang)
    run_scenario(a_hook_is_missing_at_a_restart)
    run_scenario(the_data_disk_freezes)
    run_scenario(the_access_log_is_missing_and_hangs)


main()
