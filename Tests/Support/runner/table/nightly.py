"""The tiers of `make nightly` and of a release."""

from dataclasses import replace

from runner.suite import Requirement
from runner.table.commands import (
    DEBIAN_PACKAGE,
    IO_ONLY,
    SANITIZER_SKIPS,
    SWIFT,
    UNIT_SKIPS,
    UNITS,
    debian_python,
    in_process,
    lifecycle,
    mixed,
    nightly,
    python,
    unshared,
)
from runner.table.folders import ACME, FAILOVER, FUZZED, MODULES, NOTIFICATIONS, TLS, UPGRADES, WHOLE_CLUSTER
from runner.table.interop import INTEROP
from runner.table.requirements import (
    COMBINATIONS,
    DNSMASQ,
    EMULATOR,
    LAST_RELEASE,
    LAST_RELEASE_BUILD,
    MIX,
    NAMESPACE_TOOLS,
    OPTIMISED_TESTS,
    ORIGINALS,
    PEBBLE,
    PYTHON_CLIENTS,
    RELEASE_CASES,
    SYSTEMD_12,
    SYSTEMD_13,
)
from runner.table.swift import QUICK
from runner.table.system import CLIENTS

# A release must pass these in addition to CI.
RELEASE = [
    *QUICK,
    in_process(
        "proxy-tls",
        purpose="The proxy's tests of I/O also pass over TLS.",
        covers=["Sources/Gateway/Proxy", "Sources/TLS"],
        command=f"GWNODE_TEST_TLS=1 {SWIFT} {IO_ONLY} --skip requestsComeThroughOrAreRefused",
        arguments=["--filter '^ProxyTests.*(Flow|Failover|Tunnel|ClientPolicy)Tests'"],
        allowed_skips=[*UNIT_SKIPS, "counts what a plain socket takes"],
    ),
    in_process(
        "proxy-whole-buffers",
        purpose="The proxy's tests of I/O also pass with io_uring as on kernels before 6.12.",
        covers=["Sources/Gateway/Proxy/Engine", "Sources/CLinux"],
        command=f"GWNODE_WHOLE_BUFFERS=1 {SWIFT} {IO_ONLY}",
        arguments=["--filter '^ProxyTests.*(Engine|Flow|Tunnel)Tests'"],
    ),
    nightly(
        "last-release",
        python("System/Node/Released/main.py"),
        purpose="The suite `released` passes with the last release, which it builds if there is none.",
        covers=[*UPGRADES, "Sources/Gateway/State"],
        arguments=[f"{LAST_RELEASE} {case}" for case in RELEASE_CASES],
        requires=[*NAMESPACE_TOOLS, *LAST_RELEASE_BUILD],
    ),
]

NIGHTLY = [
    nightly(
        "address-sanitizer",
        # The Swift runtime's permanent allocations would count as leaks. Unoptimised Swift allocates so much that the
        # default quarantine, and returning its pages, would take half of the time.
        f"ASAN_OPTIONS=detect_leaks=0:quarantine_size_mb=16:allocator_release_to_os_interval_ms=-1 {SWIFT}",
        purpose="The in-process tests make no memory error.",
        covers=MODULES,
        program=Requirement(".build-address/release/gwnodePackageTests.xctest", "build-address"),
        arguments=[*UNITS, "--filter '^(Simulation|Fuzz)Tests'"],
        cores=1,
        requires=NAMESPACE_TOOLS,
        allowed_skips=SANITIZER_SKIPS,
    ),
    nightly(
        "thread-sanitizer",
        # The sanitizer blocks all signals inside a handler, so the crash handler cannot raise its signal again.
        f"{SWIFT} --skip CrashHandlerTests",
        purpose="The unit tests have no data race.",
        covers=MODULES,
        program=Requirement(".build-thread/release/gwnodePackageTests.xctest", "build-thread"),
        # Simulations and fuzz targets are single-threaded and cannot race.
        arguments=UNITS,
        cores=1,
        requires=NAMESPACE_TOOLS,
        allowed_skips=SANITIZER_SKIPS,
    ),
    nightly(
        "random-conversions",
        python("System/Traffic/Convert/main.py"),
        purpose="Hundreds of random HAProxy and nginx files give the same responses after their conversion.",
        covers=["Sources/Gateway/Convert"],
        arguments=["--only random --first 100 --seeds 300"],
        requires=ORIGINALS,
        uses_ports=False,
    ),
    nightly(
        "fuzzers",
        'Tests/Fuzz/run "$@"',
        purpose="libFuzzer finds no input that crashes a parser.",
        covers=FUZZED,
        program=None,
    ),
    nightly(
        "differential",
        python("Fuzz/Differential/compare.py", PYTHON_CLIENTS.name),
        purpose="Python's h11 reads each forwarded message as the node has read it.",
        covers=["Sources/Gateway/HTTP"],
        program=Requirement(".build-quick/release/forward-messages", "build-forward-messages"),
        requires=[PYTHON_CLIENTS],
    ),
    nightly(
        "soak",
        '"$PROGRAM" "$@"',
        purpose="Simulated Raft clusters keep their invariants, seed after seed.",
        covers=["Sources/Raft", "Tests/Simulation"],
        program=Requirement(".build/release/soak", "build-soak"),
        arguments=["--seeds 1000000000 --seconds 600"],
    ),
    nightly(
        "failover-soak",
        '"$PROGRAM" "$@"',
        purpose="Simulated failovers keep their invariants in 10,000 moves with a fault each, 10,000 stops, and the "
        "other scenarios.",
        covers=["Sources/Raft", "Sources/VirtualIP", "Tests/Simulation"],
        program=Requirement(".build/release/soak", "build-soak"),
        arguments=[
            "--scenario moves --seeds 5000",
            "--scenario moves --seeds 5000 --first 5001",
            "--scenario forwarded-moves --seeds 2000",
            "--scenario forwarding --seeds 2000",
            "--scenario stops --seeds 10000",
            "--scenario spread --seeds 1000",
            "--scenario needs --seeds 1000",
            "--scenario lone --seeds 1000",
            "--scenario slowdown --seeds 1000",
            "--scenario long-lease --seeds 1000",
            "--scenario step-down --seeds 1000",
            "--scenario reverts --seeds 1000",
        ],
        is_cpu_bound=True,
    ),
    nightly(
        "gateway-soak",
        '"$PROGRAM" "$@"',
        purpose="Simulated backends and uploads keep their invariants for 10,000 seeds each.",
        covers=["Sources/Gateway/Control/Health", "Sources/Gateway/HTTP/Exchange", "Tests/Simulation"],
        program=Requirement(".build/release/soak", "build-soak"),
        arguments=["--scenario backends --seeds 10000", "--scenario uploads --seeds 10000"],
        is_cpu_bound=True,
    ),
    nightly(
        "lone-holder",
        f"GWNODE_LONE_FAULTS=${{GWNODE_LONE_FAULTS:-300}} {SWIFT}",
        purpose='With `withoutQuorum: "hold"`, exactly one holder is left after each of 300 (`GWNODE_LONE_FAULTS`) '
        "random faults.",
        covers=["Sources/VirtualIP/Alone", "Tests/System/Failover/Network"],
        program=OPTIMISED_TESTS,
        arguments=["--filter LoneHolderFaultTests"],
        requires=NAMESPACE_TOOLS,
        timeout_minutes=240,
    ),
    nightly(
        "image",
        f'{DEBIAN_PACKAGE}; unshare --mount Tests/System/Node/Packaging/image "$package"',
        purpose="The commands of the containers page set up a cluster with Podman, and it fails over.",
        covers=["packaging/docker"],
        requires=[
            *NAMESPACE_TOOLS,
            *(Requirement(name, "setup-image") for name in ("podman", "crun")),
            Requirement(".build/debian-12.tar", "tool-debian"),
        ],
        # The image's build needs the machine's network to reach Debian's mirror.
        uses_ports=False,
    ),
    nightly(
        "ansible",
        f'{DEBIAN_PACKAGE}; Tests/System/Node/Packaging/playbook .build-released/gwnode.deb "$package"',
        purpose="The playbook upgrades without a failed request, stops at a failure, and changes nothing in a second "
        "run.",
        covers=["cluster-configs/ansible"],
        requires=[
            *SYSTEMD_12,
            *(Requirement(name, "setup-ansible") for name in ("ansible-playbook", "ssh")),
            Requirement(".build-released/gwnode.deb", "build-released"),
        ],
    ),
    nightly(
        "post-quantum",
        'Tests/Interop/TLS/on-debian-13 "$PROGRAM"',
        purpose="A listener chooses the right key exchange and HelloRetryRequest with Debian 13's OpenSSL.",
        covers=TLS,
        requires=SYSTEMD_13,
    ),
    nightly(
        "service-debian-13",
        f"""{DEBIAN_PACKAGE}
        python3 Tests/System/Operation/Docs/first_week.py "$PROGRAM" --debian 13
        python3 Tests/System/Node/Packaging/service.py "$package" --debian 13 "$@" """,
        purpose="The package and the first week work with Debian 13's systemd.",
        covers=["packaging"],
        requires=[*SYSTEMD_13, *PEBBLE, DNSMASQ],
    ),
    nightly(
        "service-debian-kernel",
        f'{DEBIAN_PACKAGE}; python3 Tests/System/Node/Packaging/service.py "$package" --vm "$@"',
        purpose="The package works on Debian 12's kernel in QEMU.",
        covers=["packaging", "Sources/CLinux"],
        requires=EMULATOR,
    ),
    nightly(
        "service-upgrade",
        f"""{DEBIAN_PACKAGE}
        python3 Tests/System/Node/Packaging/rolling_upgrade.py "$package" .build-released/gwnode.deb "$@" """,
        purpose="Three machines get the new package, reboot and reload their firewalls without failed requests or "
        "lost data.",
        covers=[*UPGRADES, "packaging"],
        requires=[*MIX, *SYSTEMD_12, Requirement(".build-released/gwnode.deb", "build-released")],
    ),
    nightly(
        "all-combinations",
        debian_python("System/Traffic/Combinations/main.py"),
        purpose="Every pair of HTTP features passes the checks of `combinations` on both engines.",
        covers=["Sources/Gateway/HTTP", "Sources/Gateway/Proxy"],
        arguments=[
            f"--engine {engine} --rounds 3 {options}"
            for engine in ("io_uring", "epoll")
            for options in ("--seed 2", "--seed 3 --tight")
        ],
        requires=COMBINATIONS,
    ),
    nightly(
        "bad-days",
        'benchmarks/bad-days/run --gwnode "$PROGRAM" --output .build/test-logs/bad-days "$@"',
        purpose="In no trouble but the known ones do clients fare worse than with keepalived and HAProxy.",
        covers=[*WHOLE_CLUSTER, "Sources/Gateway/Proxy", "benchmarks/bad-days"],
        arguments=["--check --jobs 4"],
        requires=[
            *ORIGINALS,
            DNSMASQ,
            *(Requirement(name, "setup-test") for name in ("bindfs", "h2load", "redis-server", "wrk")),
            *(Requirement(name, "setup-bad-days") for name in ("gunicorn", "uwsgi_python3")),
        ],
        uses_ports=False,
    ),
    nightly(
        "guides",
        python("System/Operation/Docs/guides.py"),
        purpose="The commands of every guide work, and print what the guide shows.",
        covers=["docs", "Sources/gwnode"],
        requires=[*SYSTEMD_12, *PEBBLE, DNSMASQ],
    ),
    nightly(
        "all-notifications",
        python("System/Operation/Notifications/main.py"),
        purpose="After each failure, no message is missing, late or repeated, and planned work sends none.",
        covers=NOTIFICATIONS,
        requires=NAMESPACE_TOOLS,
    ),
    nightly(
        "acme-renew",
        unshared("", f"{python('Interop/ACME/one_step.py')} --renew"),
        purpose="`certificates renew` replaces the certificates of the suite `https`.",
        covers=ACME,
        requires=PEBBLE,
    ),
    nightly(
        "acme-scale",
        python("Interop/ACME/scale.py"),
        purpose="Certificates do not cost much more as their number grows to 1,000.",
        covers=ACME,
        requires=PEBBLE,
    ),
    replace(
        CLIENTS,
        name="all-clients",
        purpose="The suite `clients` also passes with Go, PHP and Docker, which take long to install.",
        requires=[*CLIENTS.requires, Requirement("php", "setup-clients")],
        allowed_skips=[],
    ),
    lifecycle(
        "long-lifecycle",
        purpose="Clusters keep their promises through long random histories, also from the last release on.",
        covers=WHOLE_CLUSTER,
        arguments=[*["--steps 100"] * 10, f"--released {LAST_RELEASE} --steps 50"],
        requires=[*MIX, *LAST_RELEASE_BUILD],
        cores=1.2,
        timeout_minutes=60,
    ),
    nightly(
        "default-lifecycle",
        python("System/Failover/Lifecycle/main.py"),
        purpose="Clusters keep their promises through random histories with the default timing.",
        covers=WHOLE_CLUSTER,
        arguments=["--steps 50 --timing lan"] * 2,
        requires=MIX,
        uses_ports=False,
    ),
    mixed(
        "long-mix",
        purpose="Clients do not notice planned work, and 300 random events cause no second holder, second owner or "
        "wrong byte.",
        covers=FAILOVER,
        arguments=[
            "--transfers 100 --returns 20 --flushes 10 --reloads 10",
            "--restarts 2 --drains 2 --waiting-drains 2",
            *["--pauses 50"] * 2,
            *["--random-events 100"] * 3,
            "--cut-offs 10",
        ],
    ),
    mixed(
        "mix-variants",
        purpose="The promises of `mix` hold with IPv6, firewalls, routers and other shapes of cluster.",
        covers=FAILOVER,
        arguments=[
            *(f"--variant {name} --transfers 10 --pauses 6 --cut-offs 1" for name in ("ipv6", "firewall", "router")),
            "--variant ipv6 --variant router --variant firewall --transfers 10 --pauses 6",
            "--variant spread --transfers 10 --drains 1 --pauses 6",
            "--variant two-machines --transfers 10 --restarts 1",
            *(f"--variant {name} --transfers 10 --drains 1" for name in ("dropping-switch", "no-forwarding")),
        ],
        # Each run needs 0.7 cores. With less, its own clients take seconds for a handshake.
        cores=0.7,
    ),
    mixed(
        "mix-released",
        purpose="The promises of `mix` hold beside the last release.",
        covers=FAILOVER,
        arguments=[f"--released {LAST_RELEASE} --transfers 10 --drains 1"],
        requires=[*MIX, *LAST_RELEASE_BUILD],
    ),
    *RELEASE,
    *INTEROP,
]
