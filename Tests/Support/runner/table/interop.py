"""The nightly suites with real counterparts."""

from runner.suite import Requirement
from runner.table.commands import debian_python, nightly, python, unshared
from runner.table.folders import DNS, FAILOVER, FASTCGI, READINESS, SIMULATED, TLS
from runner.table.requirements import (
    AWS,
    CHROMIUM,
    DNSMASQ,
    KNOT,
    KUBERNETES,
    NAMESPACE_TOOLS,
    PEBBLE,
    PYTHON_H2,
    ROUTERS,
)

INTEROP = [
    nightly(
        "mutants",
        'unset GWNODE_ASSERTIONS; "$PROGRAM" list | xargs -n 1 -P "$(nproc)" "$PROGRAM"',
        purpose="The simulators find known bugs in Raft, failovers, moves, backends and uploads.",
        covers=SIMULATED,
        program=Requirement(".build-mutants/.build/release/hunt", "build-mutants"),
        is_cpu_bound=True,
    ),
    nightly(
        "spellings",
        debian_python("Interop/Servers/main.py"),
        purpose="No spelling of a path, host or method bypasses access rules with nginx, Flask, Express or Tomcat.",
        covers=["Sources/Gateway/HTTP", "Sources/Gateway/Proxy/Routing", "Sources/Gateway/Proxy/Policies/Access"],
        requires=[PYTHON_H2],
    ),
    nightly(
        "tls-peers",
        debian_python("Interop/TLS/peers.py"),
        purpose="The record layer agrees with GnuTLS, Go, Java and Chromium.",
        covers=TLS,
        requires=[Requirement("gnutls-cli", "setup-interop")],
    ),
    nightly(
        "http2-isolation",
        debian_python("Interop/Servers/isolation.py"),
        purpose="One client cannot fail the HTTP/2 requests of others to nginx, Go or grpcio.",
        covers=["Sources/Gateway/HTTP/HTTP2", "Sources/Gateway/Proxy/HTTP2"],
        requires=[PYTHON_H2],
    ),
    nightly(
        "server-failures",
        debian_python("Interop/Servers/failures.py"),
        purpose="Status, health and metrics agree with what clients get while backends fail or stop.",
        covers=["Sources/Gateway/Control/Health", "Sources/Gateway/Proxy/Resilience", "Sources/Gateway/Admin/Status"],
        requires=[PYTHON_H2, Requirement("ss", "setup-interop")],
    ),
    nightly(
        "misjudgements",
        python("System/Failover/Readiness/misjudgements.py"),
        purpose="The probes blame the right node, and nothing moves while all nodes have the same fault.",
        covers=READINESS,
        requires=NAMESPACE_TOOLS,
    ),
    nightly(
        "conditions",
        python("System/Failover/Readiness/main.py"),
        purpose="`status` predicts the failover for every condition of a standby.",
        covers=READINESS,
        arguments=["--thorough"],
        requires=NAMESPACE_TOOLS,
    ),
    nightly(
        "patroni-address",
        python("Interop/Examples/patroni_address.py"),
        purpose="An exclusive address follows the primary of a real Patroni, and is never on a replica.",
        covers=["Sources/Gateway/Node/Addresses", "cluster-configs/patroni"],
        requires=[
            *NAMESPACE_TOOLS,
            *(Requirement(name, "setup-interop") for name in ("patroni", "etcd", "pg_ctlcluster")),
        ],
    ),
    nightly(
        "ntlm",
        debian_python("Interop/Servers/ntlm.py"),
        purpose="NTLM at Apache signs in one client, and nobody else gets its connection.",
        covers=["Sources/Gateway/Proxy/Upstream"],
        requires=[Requirement("apache2", "setup-interop")],
    ),
    nightly(
        "address-failovers",
        python("System/Failover/Addresses/main.py"),
        purpose="Addresses follow dnsmasq ten times in a row with the default timing.",
        covers=FAILOVER,
        arguments=["--times 10 --timing lan"],
        requires=[*NAMESPACE_TOOLS, DNSMASQ],
    ),
    nightly(
        "aws",
        f"for shell in dash bash; do {python('Interop/Clouds/aws.py', AWS.name)} --shell $shell; done",
        purpose="The AWS examples neither drop nor leave behind an address, with the real `aws` and moto.",
        covers=["Sources/VirtualIP/Hook", "cluster-configs/exec"],
        requires=[*NAMESPACE_TOOLS, AWS],
        uses_ports=False,
    ),
    nightly(
        "wordpress",
        python("Interop/Servers/wordpress.py"),
        purpose="Debian's WordPress works in Chromium while the address moves.",
        covers=FASTCGI,
        requires=[*NAMESPACE_TOOLS, *CHROMIUM, Requirement("/usr/share/wordpress", "setup-interop")],
    ),
    nightly(
        "databases",
        python("Interop/Servers/databases.py"),
        purpose="MariaDB and PostgreSQL understand the health checks, and neither log them nor hold them against a "
        "node.",
        covers=["Sources/Gateway/Control/Health"],
        requires=[
            *NAMESPACE_TOOLS,
            *(Requirement(name, "setup-interop") for name in ("mariadb-install-db", "pg_ctlcluster")),
        ],
    ),
    nightly(
        "traces",
        python("Interop/Servers/traces.py", ".build/opentelemetry/bin/python"),
        purpose="OpenTelemetry's own schema decodes the spans, and requests outlast the collector.",
        covers=["Sources/Gateway/HTTP/Trace", "Sources/Gateway/Proxy/Traces"],
        requires=[
            Requirement("curl", "setup-interop"),
            Requirement(".build/opentelemetry/bin/python", "tool-opentelemetry"),
        ],
    ),
    nightly(
        "survival",
        f"PYTHONPATH+=:$PWD/Tests/System/Failover/Moves {debian_python('Interop/Servers/survival.py')}",
        purpose="A PostgreSQL transaction and an MQTT subscription outlive each kind of failover.",
        covers=["Sources/VirtualIP/Migration", "Sources/Gateway/Proxy/TCP"],
        requires=[Requirement("mosquitto", "setup-interop")],
    ),
    nightly(
        "identity",
        f"PYTHONPATH+=:$PWD/Tests/System/Operation/Browser "
        f'{debian_python("Interop/Servers/identity.py")} "$PWD/.build/identity"',
        purpose="Chromium signs in at Glewlwyd, both through a node itself and through oauth2-proxy.",
        covers=["Sources/Gateway/Proxy/Policies/Access"],
        requires=[
            Requirement("chromium", "setup-interop"),
            Requirement(".build/identity/oauth2-proxy", "tool-identity"),
        ],
    ),
    nightly(
        "dns",
        unshared("--mount --uts", f'{python("Interop/Servers/names.py")} "$PWD/.build/consul/bin/consul"'),
        purpose="A node finds the same addresses as `getent ahosts` and Consul.",
        covers=DNS,
        requires=[Requirement("ip", "setup-interop"), Requirement(".build/consul/bin/consul", "tool-consul")],
    ),
    nightly(
        "dns-01-authoritative",
        unshared("--mount --uts", f"{python('Interop/ACME/dns01.py')} --authoritative"),
        purpose="Nodes find a zone's name servers themselves for dns-01.",
        covers=["Sources/Gateway/Control/DNSChallenge", "Sources/Gateway/Control/DNS"],
        requires=[*PEBBLE, KNOT],
    ),
    nightly(
        "bgp-failover",
        f"ROUTING_DAEMONS=.build/routers {python('System/Failover/Routers/failover.py')}",
        purpose="Routed addresses fail over quickly with BIRD and FRR, and refuse no connection.",
        covers=["Sources/VirtualIP/Routed", "cluster-configs/routed"],
        requires=ROUTERS,
    ),
    nightly(
        "bgp-anycast",
        f"ROUTING_DAEMONS=.build/routers {python('System/Failover/Routers/anycast.py')}",
        purpose="Anycast with BIRD and FRR spreads traffic, keeps limits exact and withdraws routes in time.",
        covers=["Sources/VirtualIP/Anycast", "cluster-configs/routed"],
        requires=ROUTERS,
    ),
    nightly(
        "anycast-scale",
        f"ROUTING_DAEMONS=.build/routers {python('System/Failover/Routers/anycast_scale.py')}",
        purpose="The leader's costs grow no faster than the number of anycast nodes.",
        covers=["Sources/VirtualIP/Anycast", "Sources/Raft"],
        requires=ROUTERS,
    ),
    nightly(
        "real-examples",
        f"{python('Interop/Examples/main.py')} --real .build/kubernetes",
        purpose="The examples work with the real Patroni, Redis and Kubernetes API.",
        covers=["cluster-configs"],
        requires=KUBERNETES,
    ),
    nightly(
        "kubernetes",
        # The API refuses endpoints on loopback, so the pods get a network. /run will hold a service account.
        unshared(
            "--pid --fork --kill-child --mount-proc",
            f"""ip route add local 10.9.0.0/16 dev lo
            mount -t tmpfs tmpfs /run
            PATH+=:$PWD/.build/kubernetes/bin {python("Interop/Examples/kubernetes_services.py")}""",
        ),
        purpose="Rolling updates fail no request, and changes among 5,000 endpoints are quick.",
        covers=["Sources/Gateway/Control/Kubernetes", "Sources/Gateway/State/Kubernetes"],
        requires=KUBERNETES,
    ),
    nightly(
        "stream-moves",
        f"{python('System/Failover/Moves/main.py')} --streams",
        purpose="In random moves and kills, each tunnel stays intact or is reset at both ends.",
        covers=["Sources/VirtualIP/Migration", "Sources/Gateway/Proxy/TCP"],
        arguments=["--count 30"],
        requires=NAMESPACE_TOOLS,
    ),
    nightly(
        "tls-moves",
        f"{debian_python('System/Failover/Moves/main.py')} --tls",
        purpose="TLS connections get through random moves and kills, and no position of a stream carries two "
        "different bytes.",
        covers=["Sources/VirtualIP/Migration", "Sources/TLS/Records"],
        arguments=["--count 30"],
        requires=[PYTHON_H2],
    ),
    nightly(
        "planned-moves",
        debian_python("System/Failover/Moves/planned.py"),
        purpose="Chromium's WebSocket survives planned moves, and open streams hardly delay others.",
        covers=["Sources/VirtualIP/Migration", "Sources/VirtualIP/Forwarding"],
        requires=[PYTHON_H2],
    ),
]
