"""Takes all file descriptors from the holder, whose addresses must move. Argument: the binary."""

import resource
import sys

from lab.checks import check
from lab.network import VIP, addresses_of, enter_namespaces
from lab.waiting import wait_for
from predictions import conditions_of, holder, wait_for_prediction
from site_under_test import Site

CONDITION = "socket-shortage"


def main():
    enter_namespaces(or_skip="a shortage of sockets")
    site = Site(sys.argv[1])
    # A file root that cannot be opened would move the addresses too.
    site.apply(routes=[{"path": "/", "upstream": "app"}])
    wait_for_prediction(site, CONDITION, [], 1)
    first = wait_for("a holder", lambda: holder(site))
    others = [machine for machine in site.machines if machine is not first]
    limits = resource.prlimit(first.gateway, resource.RLIMIT_NOFILE)
    resource.prlimit(first.gateway, resource.RLIMIT_NOFILE, (3, limits[1]))
    wait_for("another holder", lambda: any(VIP in addresses_of(machine.name) for machine in others))
    wait_for("responses", site.is_served)

    def is_reported():
        return any(CONDITION in conditions_of(node) for node in others[0].status()["nodes"])

    check("the status has the condition", holds=is_reported())
    resource.prlimit(first.gateway, resource.RLIMIT_NOFILE, limits)
    wait_for("the end of the condition", lambda: not is_reported())
    for machine in site.machines:
        machine.exits.check()


main()
