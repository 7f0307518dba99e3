"""Follows the quick start and "Your first week" under clients' requests, and uses what they have set up. Needs root."""

import argparse
import json
from pathlib import Path

import pages
from lab.checks import check
from lab.waiting import wait_for
from reader import Reader
from services import VIP
from testbed import QUICK_START, Testbed, booted, write
from unattended import check_unattended_setup
from visitors import Visitors

FIRST_WEEK = QUICK_START.with_name("first-week.md")
BACKUPS = "/var/backups/gwnode/*.snapshot"


class Operator(Reader):
    """Also restarts the drained server, as the page asks in words, and sends visitors to each new site."""

    def __init__(self, testbed: Testbed, visitors: Visitors, *, shows_output: bool) -> None:
        super().__init__(testbed, shows_output=shows_output)
        self.visitors = visitors

    def take(self, step: pages.Block) -> None:
        if "backend enable" in step.text:
            self.testbed.services.start_web_server("web1")
            wait_for("web1", lambda: self.testbed.nodes[0].succeeds("curl http://192.0.2.21:8080/"))
        super().take(step)
        if "backend drain" in step.text:
            self.testbed.services.stop_web_server("web1")
        if "curl https://blog" in step.text:
            self.visitors.add("https://blog.example.org/")
        if "X-API-Key" in step.text:
            self.visitors.add("https://api.example.org/", {"X-API-Key": self.secrets["KEY"]})


def check_dashboard(testbed: Testbed) -> None:
    client, site = testbed.machines["client"], "https://gateway.example.org"
    wait_for("the dashboard's page", lambda: "<html" in client.execute(f"curl -fsL {site}/").stdout)
    status = "curl -s -o /dev/null -w '%{http_code}'"
    check("the dashboard's data needs a token", holds=client.run(f"{status} {site}/v1/status") == "401")
    token = testbed.nodes[0].run("cat tokens/anna.token")
    signed_in = f"{status} -H 'Authorization: Bearer {token}' -H 'Origin: {site}'"
    check("the token opens it", holds=client.run(f"{signed_in} {site}/v1/status") == "200")


def check_dead_standby(testbed: Testbed) -> None:
    holder, log = testbed.holder(), testbed.services.receiver.log
    standby = next(node for node in reversed(testbed.nodes) if node is not holder)

    def reported_failures() -> list[str]:
        """Omits warnings, which a busy test machine causes."""
        bodies = [line.partition(" ")[2] for line in log.read_text().splitlines() if line.startswith("chat.")]
        problems = [change["problem"] for body in bodies for change in json.loads(body)["changes"]]
        return [problem["what"] for problem in problems if problem["severity"] != "warning"]

    check(f"no step has raised an alarm: {reported_failures()}", holds=not reported_failures())
    standby.power_off()
    wait_for("word of the dead standby", lambda: f"{standby.name} is unreachable" in reported_failures())
    print(f"ok: the webhook has received {reported_failures()}", flush=True)
    standby.boot()


def check_backup_timer(testbed: Testbed) -> None:
    node = testbed.nodes[0]
    due = node.run("systemctl show --value --property=NextElapseUSecRealtime gwnode-backup.timer")
    check("the next backup is due at night", holds=" 03:00:00 " in due)
    node.run(f"rm {BACKUPS}")
    # A container cannot have a clock of its own, so the timer is made to fire every second.
    write(node, "/etc/systemd/system/gwnode-backup.timer.d/soon.conf", "[Timer]\nOnCalendar=*:*:*\nAccuracySec=1ms\n")
    node.run("systemctl daemon-reload; systemctl restart gwnode-backup.timer")
    wait_for("the timer's backup", lambda: node.succeeds(f"ls {BACKUPS}"))
    node.run("systemctl stop gwnode-backup.timer")


def check_restore(testbed: Testbed, key: str) -> None:
    node, client = testbed.nodes[0], testbed.machines["client"]
    testbed.erase()
    # Without the CA, the certificate can only come from the backup.
    testbed.services.pebble.close()
    node.run(f"gwnode init --from $(ls -t {BACKUPS} | head -1) --passphrase-file /root/passphrase")
    wait_for("the restored API", lambda: client.succeeds(f"curl -fm 5 -H 'X-API-Key: {key}' https://api.example.org/"))
    check(
        "the timer's backup restores certificates, keys and secrets", holds=node.succeeds("gwnode notifications test")
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--debian", type=int, default=12, help="the containers' release")
    parser.add_argument("--show", action="store_true", help="print the output of every step")
    options = parser.parse_args()
    with booted("first-week", options.binary, options.debian) as testbed:
        Reader(testbed, shows_output=options.show).follow(pages.read(QUICK_START))
        visitors = Visitors(testbed.services.roots)
        visitors.add(f"http://{VIP}/")
        visitors.add("http://shop.example.org/")
        operator = Operator(testbed, visitors, shows_output=options.show)
        operator.follow(pages.read(FIRST_WEEK))
        check_dashboard(testbed)
        check_backup_timer(testbed)
        check_dead_standby(testbed)
        visitors.stop_and_check()
        check_restore(testbed, operator.secrets["KEY"])
        check_unattended_setup(testbed)


if __name__ == "__main__":
    main()
