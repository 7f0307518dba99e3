"""Installs, operates, upgrades, removes and purges the Debian package on a machine with systemd."""

import argparse
import socket
import time
from pathlib import Path

import dynamic_user
from lab.checks import check
from lab.emulator import VirtualMachine
from lab.network import CLIENT, VIP, Network, enter_namespaces
from lab.systemd import Container, skip_unless_root
from lab.waiting import TIMEOUT
from packaged import ACCESS_LOG, BACKEND_PORT, NODE_FILE, Node, example, network_with_backend

STREAM_PORT = 8081
HOOK = """#!/bin/sh
[ "$1" = claim ] || exit 0
python3 -c 'import mmap; mmap.mmap(-1, 4096, prot=mmap.PROT_WRITE | mmap.PROT_EXEC)' && touch "$HOME/hook-ran"
"""


def installs(node, package):
    check("the installation says what to do next", holds="gwnode init" in node.install(package))
    node.run("""
        mkdir examples && for file in node gateway; do cp /etc/gwnode/$file.json5.example examples/$file.json5; done
        for folder in examples /usr/share/doc/gwnode/examples/{single-node,three-node,five-node,production}; do
            gwnode validate $folder/*.json5
        done
        zgrep '^.SH COMMANDS' /usr/share/man/man1/gwnode.1.gz
        source /usr/share/bash-completion/completions/gwnode && complete -p gwnode
        cd / && md5sum --quiet -c /var/lib/dpkg/info/gwnode.md5sums""")
    complaints = node.run("systemd-analyze verify --man=no gwnode.service")
    check(f"systemd accepts the units {complaints}", holds=not complaints)
    # RHEL 9 has glibc 2.34.
    needs_newer = node.succeeds(r"grep -qaE 'GLIBC_(ABI|2\.(3[5-9]|[4-9][0-9]))' /usr/bin/gwnode")
    check("the program needs no glibc after 2.34", holds=not needs_newer)


def starts_on_its_own_disks(node):
    node.run("for parent in lib cache; do mount --mkdir -t tmpfs disk /var/$parent/gwnode; done")
    node.override(example("traffic/buffering.md", "CacheDirectory"))
    node.init()
    node.wait_until_served()
    check("the node runs as the user gwnode", holds=node.uid() == int(node.run("id -u gwnode")))
    check("it can write its cache directory", holds=node.succeeds("runuser -u gwnode -- test -w /var/cache/gwnode"))
    check("it does not warn about arp_announce", holds="arp_announce" not in node.run("journalctl -u gwnode"))


def shares_only_its_logs(node):
    node.add_setting(example("operate/access-log.md", "accessLog:"))
    node.run("systemctl reload gwnode; useradd shipper")
    node.run(example("operate/access-log.md", "usermod"))
    for path in "/?before", "/?after":
        if path == "/?after":
            node.rotate_logs()
        node.wait_for(
            f"the line for {path}",
            lambda path=path: node.wait_until_served(path) or node.succeeds(f"grep -F '{path}' {ACCESS_LOG}"),
        )
    node.run(f"runuser -u shipper -- cat {ACCESS_LOG} {ACCESS_LOG}.1")
    check("others cannot read the log", holds=not node.succeeds(f"runuser -u nobody -- cat {ACCESS_LOG}"))
    for command in "ls /var/lib/gwnode", "gwnode config show":
        check(f"the log's group cannot run `{command}`", holds=not node.succeeds(f"runuser -u shipper -- {command}"))


def rotates_without_losing_a_line(node: Node) -> None:
    node.run(f"""(for batch in $(seq 1000); do
            curl --silent --fail --rate 100/s "http://{VIP}/?numbered-$batch-[1-10]" > /dev/null
            echo $((batch * 10)) > sent
            [ ! -e rotated ] || break
        done; touch finished) > /dev/null 2>&1 &""")
    for _ in range(3):
        node.wait_until(f"grep -q numbered {ACCESS_LOG}")
        node.rotate_logs()
    node.run("touch rotated")
    node.wait_until(f"test -e finished && test $(zcat --force {ACCESS_LOG}* | grep -c numbered) = $(cat sent)")
    is_readable = node.succeeds(f"runuser -u shipper -- zgrep numbered {ACCESS_LOG}.3.gz")
    check(f"three rotations keep all {node.run('cat sent')} lines, and compress the older ones", holds=is_readable)


def keeps_the_administrators_rotation(node: Node, package: Path) -> None:
    rule = "/etc/logrotate.d/gwnode"
    node.run(f"sed -i s/daily/weekly/ {rule}; mv {rule} /etc/logrotate.d/own; /usr/lib/gwnode/after-install")
    check("the logs get no second rule", holds=not node.succeeds(f"test -e {rule}"))
    node.run(f"mv /etc/logrotate.d/own {rule}")
    node.install(package)
    check("an upgrade keeps an edited rule", holds=node.succeeds(f"grep weekly {rule}"))


def says_how_to_start_the_stopped_service(node: Node) -> None:
    advice = "systemctl start gwnode"
    for command in "status", "config show", "config rollback --strict", "requests", f"events --config {NODE_FILE}":
        output = node.machine.execute(f"gwnode {command}").stdout
        check(f"`gwnode {command}` suggests `{advice}`", holds=advice in output and "8091" not in output)
    node.run("systemd-run --unit squatter --uid nobody gwnode demo-backend --listen 127.0.0.1:8091 --name squatter")
    node.wait_until("curl -sf http://127.0.0.1:8091/")
    output = node.machine.execute("gwnode config show").stdout
    check("a command does not turn to another user's port", holds=advice in output and "squatter" not in output)
    node.run("systemctl stop squatter")
    output = node.machine.execute("gwnode status --admin 127.0.0.1:8091").stdout
    check("a command for another node does not", holds=advice not in output)


def reads_keys_of_its_group(node):
    node.run("""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 \\
        -subj /CN=shop.example.org -addext subjectAltName=DNS:shop.example.org \\
        -keyout shop.key -out /etc/gwnode/shop.crt""")
    node.run(example("security/tls.md", "gwnode-keys"))
    files = 'certificate: "/etc/gwnode/shop.crt", key: "/etc/gwnode/shop.key"'
    listeners = f"""{{ name: "tls", port: 443, tls: {{ certificates: [{{ {files} }}] }} }},
        {{ name: "stream", port: {STREAM_PORT}, forwardTo: "stream" }},"""
    upstream = f'{{ name: "stream", backends: ["{CLIENT}:{BACKEND_PORT}"] }},'
    gateway = node.run("gwnode config show 2>/dev/null").replace("listeners: [", f"listeners: [{listeners}")
    node.write("gateway.json5", gateway.replace("upstreams: [", f"upstreams: [{upstream}"))
    node.run("gwnode config apply gateway.json5")
    node.wait_until(f"curl -sf --cacert /etc/gwnode/shop.crt --connect-to ::{VIP}: https://shop.example.org/")


def upgrades_in_place(node, package):
    node.run("echo '// mine' >> /etc/gwnode/gateway.json5.example")
    pid, invocation = node.pid(), node.show("InvocationID")
    check("the installation has no warning", holds="gwnode: warning" not in node.install(package))
    node.wait_until_served()
    check("another process is the main one", holds=node.pid() not in (0, pid))
    check("the service was not restarted", holds=node.show("InvocationID") == invocation)
    check("an edited example stays", holds=node.succeeds("grep mine /etc/gwnode/gateway.json5.example"))


def notices_another_installation(node):
    node.run("mkdir /opt/lib; cp -r /usr/lib/gwnode /opt/lib; mkdir /opt/bin")
    output = node.run("/opt/lib/gwnode/after-install true; rm -r /opt/{bin,lib}")
    check("an installation elsewhere says what the service runs", holds="still runs /usr/bin/gwnode" in output)


def keeps_serving_if_the_upgrade_is_refused(node):
    pid = node.pid()
    for mistake, reason in (
        (f"sed -i s/dataDirectory/dataDirectroy/ {NODE_FILE}", "dataDirectroy"),
        ("install -m 600 shop.key /etc/gwnode", "shop.key"),
    ):
        output = node.run(f"cp -a /etc/gwnode correct; {mistake}; /var/lib/dpkg/info/gwnode.postinst configure 0.1.0")
        node.run("cp -a correct/. /etc/gwnode; rm -r correct")
        check(f"the installation names {reason}", holds=reason in output)
        node.wait_until_served()
        check("the old process keeps serving", holds=node.pid() == pid)


def restarts_if_the_versions_are_incompatible(node):
    # All releases are compatible so far, so a script gives the program's reasons.
    for reason in "this version is incompatible with the running guard", "its version may be incompatible":
        node.run(f"grep -qF '{reason}' /usr/bin/gwnode")
        node.override(f"[Service]\nExecReload=\nExecReload=/bin/sh -c 'echo upgrade canceled: {reason}; exit 1'\n")
        invocation = node.show("InvocationID")
        node.run("/var/lib/dpkg/info/gwnode.postinst configure 0.1.0")
        node.wait_until_served()
        check(f"'{reason}' restarts the service", holds=node.show("InvocationID") != invocation)
    node.run("systemctl revert gwnode")


def ends_replaced_processes(node):
    # The backend waits for the rest of this request, so the tunnel stays in the old process.
    with socket.create_connection((VIP, STREAM_PORT), TIMEOUT) as client:
        client.sendall(b"GET")
        pid = node.pid()
        node.run("systemctl reload gwnode")
        check("the old process keeps its connection", holds=node.succeeds(f"kill -0 {pid}"))
        node.run("systemctl --no-block stop gwnode")
        # A stop can take longer than the watchdog allows.
        node.wait_for("the watchdog to be off", lambda: node.show("WatchdogUSec") == "0")
        node.wait_until("! pgrep -u gwnode")
    node.run("systemctl stop gwnode")
    check("the stop succeeds", holds=node.show("Result") == "success")


def retries_a_failed_start_slowly(node):
    began = time.monotonic()
    node.run(f"cp {NODE_FILE} correct; echo mistake >> {NODE_FILE}; systemctl --no-block start gwnode")
    node.wait_for("a third start", lambda: int(node.show("NRestarts")) >= 2)
    # A busy machine only makes this longer.
    check("each failed start is followed by a pause", holds=time.monotonic() - began >= 4)
    node.run(f"cp correct {NODE_FILE}")
    node.wait_until_served()


def comes_back_after_a_crash(node):
    pid = node.pid()
    node.run(f"kill -KILL {pid}")
    node.wait_for("a new process", lambda: node.pid() not in (0, pid))
    node.wait_until_served()


def starts_after_a_run_as_root(node):
    node.run(f"systemctl stop gwnode; chown root: {ACCESS_LOG} /var/lib/gwnode/*; systemctl start gwnode")
    node.wait_until_served()


def runs_hooks(node):
    node.write("/etc/gwnode/move-address", HOOK, "755")
    provider = example("cluster/clouds.md", 'provider: "exec"').strip()
    node.run(f"cp {NODE_FILE} correct; sed -i '/virtualAddress:/d' {NODE_FILE}")
    node.add_setting(provider)
    node.run("systemctl restart gwnode")
    node.wait_until("test -e /var/lib/gwnode/hook-ran")
    node.run(f"cp correct {NODE_FILE}; systemctl restart gwnode")
    node.wait_until_served()


def recovers_offline(node):
    node.wait_until("gwnode status")
    node.run(example("operate/backup.md", "force-new-cluster"))
    node.wait_until_served()


def is_removed_and_installed_again(node, package):
    node.run("dpkg --remove gwnode")
    check("a removal leaves no process", holds=not node.succeeds("pgrep -u gwnode"))
    check("it leaves no nftables table", holds=not node.run("nft list tables"))
    node.install(package)
    node.wait_until_served()
    node.run("systemctl disable --now gwnode")
    node.install(package)
    states = node.show("ActiveState"), node.show("UnitFileState")
    check("an upgrade neither starts nor enables the service", holds=states == ("inactive", "disabled"))


def is_purged(node):
    node.run("dpkg --purge gwnode; umount /var/{lib,cache}/gwnode")
    node.run("rmdir /var/{lib,cache}/gwnode")
    left = node.run("find /etc /usr /var /run -name '*gwnode*'")
    check(f"a purge leaves no file {left}", holds=not left)
    check("no other group can get the ID that private keys have", holds=node.succeeds("getent group gwnode-keys"))


def operates(node, package):
    installs(node, package)
    starts_on_its_own_disks(node)
    shares_only_its_logs(node)
    rotates_without_losing_a_line(node)
    upgrades_in_place(node, package)
    notices_another_installation(node)
    reads_keys_of_its_group(node)
    keeps_serving_if_the_upgrade_is_refused(node)
    restarts_if_the_versions_are_incompatible(node)
    ends_replaced_processes(node)
    retries_a_failed_start_slowly(node)
    comes_back_after_a_crash(node)
    starts_after_a_run_as_root(node)
    runs_hooks(node)
    recovers_offline(node)
    is_removed_and_installed_again(node, package)
    keeps_the_administrators_rotation(node, package)
    says_how_to_start_the_stopped_service(node)
    is_purged(node)


SCENARIOS = {"operation": operates, "dynamic-user": dynamic_user.upgrades}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", type=Path)
    parser.add_argument("--only", choices=SCENARIOS)
    kinds = parser.add_mutually_exclusive_group()
    kinds.add_argument("--debian", type=int, default=12, help="the container's release")
    kinds.add_argument("--vm", action="store_true", help="emulate a machine with Debian 12's kernel")
    options = parser.parse_args()
    skip_unless_root("the service")
    enter_namespaces(or_skip="the service")
    with network_with_backend():
        for name in [options.only] if options.only else SCENARIOS:
            identity = "gw1", Network.address(1)
            with VirtualMachine(*identity) if options.vm else Container(*identity, debian=options.debian) as machine:
                print(f"-- {name}, with", *machine.run("uname -sr; systemctl --version").splitlines()[:2], flush=True)
                node = Node(machine)
                with node.showing_journal_on_failure():
                    SCENARIOS[name](node, options.package)


if __name__ == "__main__":
    main()
