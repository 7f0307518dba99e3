"""Checks on the network, throughout a run, that an address has one holder and a connection one owner."""

import time

from capture import Capture
from lab.holders import HolderWatch
from lab.mix import messages
from lab.network import SWITCH
from variants import LISTENER_PORTS


class Watch:
    def __init__(self, site):
        self.site, self.holders = site, HolderWatch(site, site.addresses)
        sources = [*site.addresses, *map(site.address, site.numbers)]
        self.captures = [
            Capture(site.clients_port, LISTENER_PORTS, site.addresses),
            Capture(SWITCH, {messages.TCP_BACKEND, messages.VIRTUAL_WEBSOCKET_BACKEND}, sources),
        ]

    def problems(self):
        return self.holders.problems[:10] + [
            problem for capture in self.captures for problem in capture.report().problems
        ]

    def seconds_since_data(self, n):
        """Returns how long ago the machine last sent data to a client, or to the backend of a tunnel."""
        hardware = next(hardware.hex(":") for hardware, node in self.site.hardware.items() if node == n)
        now = time.time()
        return now - max(capture.report().last_data_at.get(hardware, 0) for capture in self.captures)
