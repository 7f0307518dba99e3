"""A PostgreSQL transaction and an MQTT subscription outlive each kind of failover, in the lab of the suite `moves`.

Tests/run survival
"""

import contextlib
import os
import select
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import testbed
from events import Event, cause
from lab.checks import CheckError
from lab.network import CLIENT, VIP, enter_namespaces
from lab.process import ending_descendants, run

EVENTS = (Event.CRASH, Event.KILL, Event.DRAIN, Event.UPGRADE)
POSTGRES_PORT, MQTT_PORT = 5432, 1883
# PostgreSQL refuses to run as root, and Mosquitto would change to a user that the lab may not have.
AS_USER = ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
# The other nodes know a tunnel after 0.2 s.
KNOWN_SECONDS = 1
ADDITIONS = {
    "listeners": [
        {"name": "postgres", "port": POSTGRES_PORT, "forwardTo": "postgres"},
        {"name": "mqtt", "port": MQTT_PORT, "forwardTo": "mqtt"},
    ],
    "upstreams": [
        {"name": name, "backends": [f"{CLIENT}:{port + 1}"], "sourceAddress": "virtual"}
        for name, port in (("postgres", POSTGRES_PORT), ("mqtt", MQTT_PORT))
    ],
}


def start(directory, *command):
    with (directory / "servers.log").open("ab") as log:
        subprocess.Popen([*AS_USER, *command], stdout=log, stderr=log)


def start_servers(directory, binary):
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    data = directory / "postgres"
    run(*AS_USER, f"{programs}/initdb", "--no-sync", "--username", "postgres", "--pgdata", str(data))
    (data / "pg_hba.conf").write_text("host all all 10.78.0.0/24 trust\n")
    start(directory, programs / "postgres", "-D", data, "-h", CLIENT, "-p", str(POSTGRES_PORT + 1), "-k", "")
    settings = directory / "mosquitto.conf"
    settings.write_text(f"listener {MQTT_PORT + 1} {CLIENT}\nallow_anonymous true\n")
    start(directory, shutil.which("mosquitto") or "/usr/sbin/mosquitto", "-c", settings)
    start(directory, binary, "demo-backend", "--listen", "{}:{}".format(*testbed.BACKEND), "--name", "b")


class Session(contextlib.AbstractContextManager):
    """A client program that keeps running."""

    def __init__(self, *command):
        self.process = subprocess.Popen(
            ["stdbuf", "-oL", *command],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
        )

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def line(self):
        if not select.select([self.process.stdout], [], [], testbed.LIMIT_SECONDS)[0]:
            raise CheckError(f"{self.process.args[2]} printed nothing within {testbed.LIMIT_SECONDS} s")
        return self.process.stdout.readline().decode().strip()

    def ask(self, statement):
        self.process.stdin.write(f"{statement};\n".encode())
        return self.line()


def expect(what, found, expected):
    if found != expected:
        raise CheckError(f"{what}: {found!r} instead of {expected!r}")


def psql(host, port):
    return ["psql", "--no-psqlrc", "--no-align", "--tuples-only", f"host={host} port={port} user=postgres"]


def query(statement):
    return run(*psql(CLIENT, POSTGRES_PORT + 1), "--command", statement, check=False).stdout.strip()


def publish(message, *options):
    run("mosquitto_pub", "-h", CLIENT, "-p", str(MQTT_PORT + 1), "-t", "events", "-m", message, *options)


def survive(event, cluster, directory):
    cluster.wait_until_well()
    holder = cluster.wait_until("a machine has the address", cluster.holders)[VIP]
    identity = "SELECT pg_backend_pid(), txid_current(), host(inet_client_addr())"
    name = f"subscriber-{event.name}"
    with (
        Session(*psql(VIP, POSTGRES_PORT)) as database,
        Session("mosquitto_sub", "-h", VIP, "-p", str(MQTT_PORT), "-t", "events", "-i", name) as subscriber,
    ):
        expect("BEGIN", database.ask("BEGIN"), "BEGIN")
        expect("INSERT", database.ask(f"INSERT INTO events VALUES ('{event.name}')"), "INSERT 0 1")
        before = database.ask(identity)
        expect("the address that PostgreSQL sees", before.split("|")[-1], VIP)
        expect("the retained message", subscriber.line(), "subscribed")
        time.sleep(KNOWN_SECONDS)
        mend = cause(event, holder, cluster)
        if event is not Event.UPGRADE:
            cluster.wait_until(
                "another machine has the address", lambda: (cluster.holders() or {}).get(VIP, holder) != holder
            )
        publish(event.name)
        expect("the session", database.ask(identity), before)
        expect("COMMIT", database.ask("COMMIT"), "COMMIT")
        expect("the message", subscriber.line(), event.name)
    expect("committed rows", query(f"SELECT count(*) FROM events WHERE name = '{event.name}'"), "1")
    # mosquitto_sub would reconnect silently.
    expect("the subscriber's connections", (directory / "servers.log").read_text().count(f" as {name} "), 1)
    mend()
    print(f"{event.value}: the transaction committed, and the subscriber kept its connection", flush=True)


def main():
    binary = os.path.realpath(sys.argv[1])
    enter_namespaces()
    directory = Path(tempfile.mkdtemp(prefix="gwnode-survival-", dir="/var/tmp"))
    with ending_descendants():
        machines = testbed.Lab("survival")
        start_servers(directory, binary)
        cluster = testbed.Nodes(machines, str(directory), binary, testbed.gateway_file(ADDITIONS))
        try:
            cluster.wait_until("PostgreSQL runs", lambda: query("CREATE TABLE events (name text)"))
            publish("subscribed", "--retain")
            for event in EVENTS:
                survive(event, cluster, directory)
        except CheckError as failure:
            print(f"FAILED: {failure}; the logs are in {directory}")
            return 1
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
