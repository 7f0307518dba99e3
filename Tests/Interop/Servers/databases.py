"""Three nodes on machines of their own check real MariaDB and PostgreSQL servers with default settings."""

import argparse
import json
import os
import signal
import subprocess
import tempfile
from pathlib import Path

from lab.certificates import make_certificate
from lab.checks import check, skip
from lab.cluster import Cluster
from lab.network import CLIENT, VIP, Network, enter_namespaces, on
from lab.process import ending_descendants, run, serving
from lab.waiting import TIMEOUT, wait_for

CHECKS_PER_NODE = 500
MARIADB_PORT, POSTGRESQL_PORT = 3306, 5432
AS_NOBODY = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
READ_ONLY_CHECK = """#!/bin/sh
[ "$(mariadb --no-defaults -h "$1" -P "$2" -u check -Ne 'SELECT @@read_only')" = 0 ] || { echo read-only; exit 1; }
"""


def gateway_file(port, health):
    return {
        "virtualAddresses": [VIP],
        "listeners": [{"name": "db", "port": port, "forwardTo": "db"}],
        "upstreams": [{"name": "db", "backends": [f"{CLIENT}:{port}"], "health": {"interval": "50ms"} | health}],
    }


def apply(cluster, port, **health):
    cluster.write("new.json5", gateway_file(port, {"timeout": "5s"} | health))
    result = cluster.execute("config", "apply", "--yes", "new.json5")
    check(f"{json.dumps(health)} is applied", holds=result.returncode == 0)
    return result.stdout + result.stderr


def wait_for_reason(cluster, reason):
    wait_for(f"the reason '{reason}'", lambda: reason in cluster.execute("backend", "list").stdout)
    print(f"ok: the backend's reason is '{reason}'", flush=True)


def logs_in():
    return (
        run("mariadb", "--no-defaults", "-h", VIP, "-u", "app", "-psecret", "-e", "DO 1", check=False).returncode == 0
    )


def check_mariadb(cluster, data):
    def sql(text):
        return run("mariadb", "--no-defaults", f"--socket={data}/socket", "-Ne", text).stdout

    def connections():
        return int(sql("SHOW GLOBAL STATUS LIKE 'Connections'").split()[1])

    def wait_for_checks(count):
        # The queries of this loop count too.
        enough = connections() + count * len(cluster.nodes) + TIMEOUT
        wait_for(f"{count} checks by each node", lambda: connections() > enough, interval=1)

    sql("CREATE USER app IDENTIFIED BY 'secret'; CREATE USER `check`")
    check("a check that only connects gets a warning", holds="max_connect_errors" in apply(cluster, MARIADB_PORT))
    wait_for_checks(int(sql("SELECT @@max_connect_errors")) + 10)
    apply(cluster, MARIADB_PORT, type="mysql", user="check")
    wait_for_reason(cluster, "is blocked")
    sql("FLUSH HOSTS")
    wait_for_reason(cluster, "logged in")
    wait_for_checks(CHECKS_PER_NODE)
    cluster.kill(leader := cluster.wait_for_leader())
    wait_for("a login after the failover", logs_in)
    print(f"ok: clients log in after {CHECKS_PER_NODE} checks and a failover", flush=True)
    cluster.start(leader)
    apply(cluster, MARIADB_PORT, type="mysql", user="app")
    wait_for_reason(cluster, "Access denied for user 'app'")
    sql("SET GLOBAL max_connect_errors = 1")
    apply(cluster, MARIADB_PORT, type="mysql", user="check", timeout="200ms", fall=5)
    wait_for_reason(cluster, "logged in")
    pid = int(next(data.glob("*.pid")).read_text())
    os.kill(pid, signal.SIGSTOP)
    wait_for_reason(cluster, "timed out")
    os.kill(pid, signal.SIGCONT)
    wait_for("a login after checks have timed out", logs_in)
    sql("SET GLOBAL read_only = 1")
    apply(cluster, MARIADB_PORT, type="program", name="writable", interval="500ms")
    wait_for_reason(cluster, "exit status 1: read-only")
    wait_for("refused clients", lambda: not logs_in())
    sql("SET GLOBAL read_only = 0")
    wait_for_reason(cluster, "exit status 0")
    wait_for("a login", logs_in)
    sql("SET GLOBAL require_secure_transport = 1, GLOBAL max_connect_errors = 100")
    apply(cluster, MARIADB_PORT, type="mysql", user="check", interval="500ms")
    wait_for_reason(cluster, "unexpected reply")
    apply(cluster, MARIADB_PORT, type="mysql", user="check", tls={"authority": str(cluster.folder / "db.crt")})
    wait_for_reason(cluster, "logged in")


def accepted_connections():
    names, values = (line.split() for line in Path("/proc/net/snmp").read_text().splitlines() if line[:4] == "Tcp:")
    return int(values[names.index("PassiveOpens")])


def check_quiet_log(log):
    def log_after(checks):
        enough = accepted_connections() + checks
        wait_for(f"{checks} checks", lambda: accepted_connections() > enough)
        return log.read_text()

    # A change of the settings abandons the checks in progress, which PostgreSQL may log.
    before, after = log_after(60), log_after(60)
    check(f"PostgreSQL logs no check: {after.removeprefix(before)}", holds=after == before)


def check_postgresql(cluster, data):
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    run(*AS_NOBODY, programs / "initdb", "--no-sync", "-U", "postgres", data)
    (data / "pg_hba.conf").write_text("host all trusted all trust\nhost all all all scram-sha-256\n")
    run(*AS_NOBODY, programs / "postgres", "--single", "-D", data, "postgres", text="CREATE USER trusted")
    command = [*AS_NOBODY, f"{programs}/postgres", "-D", str(data), "-h", "*", "-k", ""]
    with serving(command, POSTGRESQL_PORT, cluster.folder) as log:
        wait_for("PostgreSQL", lambda: "ready to accept" in log.read_text())
        apply(cluster, POSTGRESQL_PORT, type="postgresql")
        wait_for_reason(cluster, "expected reply")
        check_quiet_log(log)
        apply(cluster, POSTGRESQL_PORT, type="postgresql", user="trusted")
        check_quiet_log(log)
        with subprocess.Popen(
            [programs / "psql", "-h", VIP, "-U", "trusted", "-At", "postgres"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        ) as session:
            session.stdin.write(b"SELECT 1;\n")
            session.stdin.flush()
            check("a client logs in", holds=session.stdout.readline() == b"1\n")
            # A smart shutdown refuses new sessions, and waits for this one.
            os.kill(int((data / "postmaster.pid").read_text().split()[0]), signal.SIGTERM)
            wait_for_reason(cluster, "shutting down")


def start_cluster(binary, folder):
    cluster = Cluster(binary, folder, network=Network(3))
    # MariaDB counts errors only for hosts whose names resolve.
    names = "".join(f"{Network.address(n)} gw{n}\n" for n in (1, 2, 3))
    (folder / "hosts").write_text(f"127.0.0.1 localhost\n{names}")
    on(None, f"mount --bind {folder}/hosts /etc/hosts")
    (folder / "writable").touch(0o755)
    (folder / "writable").write_text(READ_ONLY_CHECK)
    cluster.write("gateway.json5", {"listeners": [{"name": "web", "port": 80}], "routes": []})
    cluster.configure([None] * 3, timing="cautious", checks={"writable": {"path": "writable"}})
    cluster.start(*cluster.nodes)
    cluster.wait_until_connected()
    return cluster


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    binary = str(parser.parse_args().binary.resolve())
    if os.geteuid() != 0:
        return skip("databases", "needs root")
    enter_namespaces(or_skip="databases")
    with tempfile.TemporaryDirectory() as name, ending_descendants():
        folder = Path(name)
        folder.chmod(0o777)
        cluster, data = start_cluster(binary, folder), folder / "mariadb"
        options = ["--no-defaults", f"--datadir={data}", "--user=root"]
        run("mariadb-install-db", *options, "--skip-test-db")
        certificate = make_certificate(folder, "db", f"IP:{CLIENT}")
        options += [f"--ssl-cert={certificate.path}", f"--ssl-key={certificate.key}"]
        with serving(["mariadbd", *options, f"--socket={data}/socket"], MARIADB_PORT, folder):
            check_mariadb(cluster, data)
        check_postgresql(cluster, folder / "postgresql")
    return None


if __name__ == "__main__":
    main()
