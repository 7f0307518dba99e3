"""The networks and clusters on which mixed.py runs its scenarios."""

import enum

import testbed
from lab.mix import messages
from lab.network import add_cable, add_machine, bring_up, on, plug_in

CLIENTS, ROUTER = "clients", "router"
# By IP version: the router on the nodes' side, the clients' network, the router there, and the clients.
ROUTED = {
    4: ("10.78.0.253", "10.79.0.0/24", "10.79.0.1", "10.79.0.2"),
    6: ("fd78::fd", "fd79::/64", "fd79::1", "fd79::2"),
}
PREFIX_LENGTHS = {4: 24, 6: 64}
PATH_MTU = 1280
LISTENER_PORTS = {
    messages.HTTP_PORT,
    messages.HTTPS_PORT,
    messages.PROXY_PORT,
    messages.TCP_PORT,
    *messages.VIRTUAL_TCP_PORTS.values(),
}
# It admits only what docs/cluster/networks.md asks for, and tracks no connection whose SYN it has not seen.
FIREWALL = f"""table inet firewall {{
    chain input {{
        type filter hook input priority 0; policy drop
        iif lo accept
        icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept
        ct state established,related accept
        ct state invalid drop
        tcp flags & (fin|syn|rst|ack) != syn drop
        tcp dport {{ {", ".join(map(str, LISTENER_PORTS))} }} accept
        meta l4proto {{ tcp, udp }} th dport 8101 accept
    }}
    chain marks {{ type filter hook prerouting priority mangle; ct state established meta mark set ct mark; }}
    chain forward {{ type filter hook forward priority 0; policy drop; }}
}}
"""


class Variant(enum.StrEnum):
    IPV6 = "ipv6"
    SPREAD = "spread"
    TWO_MACHINES = "two-machines"
    FIREWALL = "firewall"
    ROUTER = "router"
    DROPPING_SWITCH = "dropping-switch"
    NO_FORWARDING = "no-forwarding"


class Site(testbed.DualStackNetwork):
    """The clients have a machine of their own. All their frames pass the switch's port `clients_port`."""

    def __init__(self, variants):
        self.variants = variants
        self.addresses = [testbed.ADDRESSES[Variant.IPV6 in variants]]
        if Variant.SPREAD in variants:
            self.addresses = testbed.SPREAD_ADDRESSES
        super().__init__(2 if Variant.TWO_MACHINES in variants else 3)
        add_machine(CLIENTS)
        if Variant.ROUTER in variants:
            self.add_router()
        else:
            plug_in(CLIENTS, "10.78.0.240/24", "fd78::f0/64")
        self.clients_port = f"to-{ROUTER if Variant.ROUTER in variants else CLIENTS}"

    def add_router(self):
        """Only the router's route has the small MTU, so the clients announce a large MSS and the nodes need ICMP."""
        add_machine(ROUTER, "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
        plug_in(ROUTER)
        add_cable(ROUTER, "eth1", CLIENTS, "eth0")
        for version, (near, _, far, client) in ROUTED.items():
            length = PREFIX_LENGTHS[version]
            bring_up(ROUTER, "eth0", f"{near}/{length}")
            bring_up(ROUTER, "eth1", f"{far}/{length}")
            bring_up(CLIENTS, "eth0", f"{client}/{length}")
            on(ROUTER, f"ip route add {client} dev eth1 mtu lock {PATH_MTU}")
            on(CLIENTS, f"ip route add default via {far}")

    def add(self, n):
        super().add(n)
        if Variant.FIREWALL in self.variants:
            on(f"gw{n}", "nft -f -", FIREWALL)
            on(f"gw{n}", "sysctl -qw net.netfilter.nf_conntrack_tcp_loose=0")
        if Variant.ROUTER in self.variants:
            for near, network, _, _ in ROUTED.values():
                on(f"gw{n}", f"ip route add {network} via {near}")
        if Variant.DROPPING_SWITCH in self.variants:
            self.drop_foreign_sources(n)

    def drop_foreign_sources(self, n):
        ipv4 = [self.address(n), "0.0.0.0", *(a for a in self.addresses if ":" not in a)]
        ipv6 = [f"fd78::{n}", "::", "fe80::/10", *(a for a in self.addresses if ":" in a)]
        rules = f"ip saddr != {{ {', '.join(ipv4)} }} drop; ip6 saddr != {{ {', '.join(ipv6)} }} drop"
        chain = f"chain ingress {{ type filter hook ingress device to-gw{n} priority 0; {rules}; }}"
        on(None, "nft -f -", f"table netdev port{n}\ndelete table netdev port{n}\ntable netdev port{n} {{ {chain}; }}")

    def forget_path_mtu(self):
        """Makes open connections depend on an ICMP error again, as they do when the kernel's entry expires."""
        if Variant.ROUTER in self.variants:
            for n in self.numbers:
                for version in ROUTED:
                    on(f"gw{n}", f"ip -{version} route flush cache")

    def gateway_settings(self):
        spread = {"spreadVirtualAddresses": True} if Variant.SPREAD in self.variants else {}
        return spread | ({"withoutQuorum": "hold"} if Variant.TWO_MACHINES in self.variants else {})

    def node_settings(self):
        """None leaves a key at its default."""
        return {"timing": None, "forwardConnections": False if Variant.NO_FORWARDING in self.variants else None}
