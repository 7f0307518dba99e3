"""Checks on the network, throughout a run, that an address has one holder and a connection one owner."""

import threading
import time

from capture import Capture
from lab.failover.observer import Observer
from lab.mix import messages
from lab.mix.results import time_of_day
from lab.network import SWITCH
from variants import LISTENER_PORTS

ASKING_SECONDS, MARKS = 0.005, 8


class Watch:
    def __init__(self, site):
        self.site, self.two_holders = site, []
        sources = [*site.addresses, *map(site.address, site.numbers)]
        self.captures = [
            Capture(site.clients_port, LISTENER_PORTS, site.addresses),
            Capture(SWITCH, {messages.TCP_BACKEND, messages.VIRTUAL_WEBSOCKET_BACKEND}, sources),
        ]
        self.observers = {address: Observer(site, address, MARKS) for address in site.addresses}
        threading.Thread(target=self.ask, daemon=True).start()

    def ask(self):
        while True:
            for address, observer in self.observers.items():
                doubles = observer.doubles
                observer.listen()
                if observer.doubles > doubles:
                    self.two_holders.append(f"at {time_of_day(time.monotonic())}, two machines answer for {address}")
                observer.ask_once_more()
            time.sleep(ASKING_SECONDS)

    def problems(self):
        return self.two_holders[:10] + [problem for capture in self.captures for problem in capture.report().problems]

    def seconds_since_data(self, n):
        """Returns how long ago the machine last sent data to a client, or to the backend of a tunnel."""
        hardware = next(hardware.hex(":") for hardware, node in self.site.hardware.items() if node == n)
        now = time.time()
        return now - max(capture.report().last_data_at.get(hardware, 0) for capture in self.captures)
