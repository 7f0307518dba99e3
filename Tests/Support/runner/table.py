"""All test suites. They start in this order, so the long ones of a tier come first."""

import math
import os
import shlex
from dataclasses import replace
from functools import partial

from runner.suite import Requirement, Suite

GWNODE = Requirement(".build/release/gwnode", "build")
QUICK_TESTS = Requirement(".build-quick/release/gwnodePackageTests.xctest", "build-quick-tests")
OPTIMISED_TESTS = Requirement(".build/release/gwnodePackageTests.xctest", "build-tests")

CHROMIUM = [Requirement("chromium", "setup-test"), Requirement("chromedriver", "setup-test")]
NAMESPACE_TOOLS = [Requirement("ip", "setup-network"), Requirement("nft", "setup-network")]
PEBBLE = [Requirement("pebble", "setup-test"), Requirement("pebble-challtestsrv", "setup-test")]
DNSMASQ = Requirement("dnsmasq", "setup-test")
KNOT = Requirement("knotd", "setup-test")
CHECKERS = Requirement(".build-python/bin/python", "checkers")
PYTHON_CLIENTS = Requirement(".build/clients/bin/python", "tool-clients")
AWS = Requirement(".build/aws/bin/python", "tool-aws")
KUBERNETES = [Requirement("etcd", "setup-interop"), Requirement(".build/kubernetes/bin/kubectl", "tool-kubernetes")]
ROUTERS = [Requirement("nft", "setup-interop"), Requirement(".build/routers/complete", "tool-routers")]
# Only Debian's own Python, /usr/bin/python3, can import this package.
PYTHON_H2 = Requirement("/usr/lib/python3/dist-packages/h2", "setup-interop")
MIX = [*NAMESPACE_TOOLS, *(Requirement(f"/usr/lib/python3/dist-packages/{p}", "setup-test") for p in ("h2", "grpc"))]
COMBINATIONS = [
    *NAMESPACE_TOOLS,
    *(Requirement(f"/usr/lib/python3/dist-packages/{p}", "setup-test") for p in ("brotli.py", "hpack", "zstandard")),
]
ORIGINALS = [*NAMESPACE_TOOLS, *(Requirement(name, "setup-test") for name in ("haproxy", "nginx", "keepalived"))]
NSPAWN = [*NAMESPACE_TOOLS, Requirement("systemd-nspawn", "setup-systemd")]
SYSTEMD_12 = [*NSPAWN, Requirement(".build/systemd-12", "tool-systemd-12")]
SYSTEMD_13 = [*NSPAWN, Requirement(".build/systemd-13", "tool-systemd-13")]
EMULATOR = [*NSPAWN, Requirement("qemu-system-x86_64", "setup-vm"), Requirement(".build/vm-12", "tool-vm-12")]

SWIFT = '"$PROGRAM" --testing-library swift-testing "$@"'
# A process runs one test for each core, and many tests block, so a single process would leave the cores half idle.
UNITS = [
    "--filter ^ProxyTests",
    "--filter '^(Raft|Control|Admin)Tests'",
    "--skip '^(Proxy|Raft|Control|Admin|Cluster|Network|Simulation|Fuzz)Tests'",
]
# Tests that only check headers are not repeated with other ways of doing I/O.
IO_ONLY = "--skip '(Access|LocalResponse|Header|Rewrite|Split|Sticky|Example)FlowTests'"
# CI runs as root on Debian 12, at any time.
UNIT_SKIPS = ["root may read every file", "needs OpenSSL 3.5", "a new month has begun"]
SANITIZER_SKIPS = [*UNIT_SKIPS, "needs an optimised", "needs an unsanitised build"]
RELEASED_PROGRAMS = [shlex.quote(path) for path in os.environ.get("GWNODE_RELEASED", "").split(":") if path]
LAST_RELEASES = RELEASED_PROGRAMS or ['"$PWD/.build-released/gwnode"']
LAST_RELEASE_BUILD = [] if RELEASED_PROGRAMS else [Requirement(".build-released/gwnode", "build-released")]
# The default compression takes half a minute.
DEBIAN_PACKAGE = 'package=$(DPKG_DEB_COMPRESSOR_LEVEL=0 packaging/debian/build "$PROGRAM" .build/packages)'


def python(path: str, interpreter: str = "python3") -> str:
    return f'{interpreter} Tests/{path} "$PROGRAM" "$@"'


def scripts_in(folder: str) -> str:
    """The first argument names the script, so that the runs of one suite can use several."""
    return f'python3 Tests/{folder}/"$1".py "$PROGRAM" "${{@:2}}"'


def unshared(options: str, command: str) -> str:
    return f'unshare --map-root-user --net {options} bash -ec {shlex.quote(f"ip link set lo up; {command}")} - "$@"'


debian_python = partial(python, interpreter="/usr/bin/python3")
system = partial(Suite, program=GWNODE)
namespaced = partial(system, requires=NAMESPACE_TOOLS, uses_ports=False)
in_process = partial(Suite, command=SWIFT, program=OPTIMISED_TESTS, allowed_skips=UNIT_SKIPS, is_cpu_bound=True)
clusters = partial(Suite, command=f"{SWIFT} --no-parallel")
# These suites measure times or use every core, so each runs alone.
nightly = partial(system, cores=math.inf, timeout_minutes=120)
# Each run has its own cluster and mostly waits, so several share the machine.
mixed = partial(system, command=python("System/Failover/Moves/mixed.py"), requires=MIX, uses_ports=False, cores=0.5)
lifecycle = partial(mixed, command=python("System/Failover/Lifecycle/main.py"))
mutants_apply = partial(
    Suite, command="""copy=$(mktemp -d); trap 'rm -rf "$copy"' EXIT; "$PROGRAM" "$PWD" "$copy" """, uses_ports=False
)

RUNNER = Suite("runner", 'python3 Tests/System/Harness/Runner/main.py "$@"', uses_ports=False)

# `make test` runs these if there is no current release build. Only they check for access to stale slots.
QUICK = [
    in_process(
        "units",
        program=QUICK_TESTS,
        arguments=UNITS,
        allowed_skips=[*UNIT_SKIPS, "needs an optimised"],
        timeout_minutes=40,
    ),
    in_process(
        "quick-simulations",
        program=QUICK_TESTS,
        arguments=["--filter ^SimulationTests"],
        allowed_skips=["needs an optimised build"],
        timeout_minutes=40,
    ),
    clusters(
        "quick-clusters",
        program=QUICK_TESTS,
        # With unoptimised nodes, all ClusterTests would take minutes of processor time.
        shards="^ClusterTests.*/(Drill|Failover|FaultyNode|Membership|Recovery|Restart|Witness)Tests/",
    ),
    in_process("quick-fuzz-corpus", program=QUICK_TESTS, arguments=["--filter ^FuzzTests"], allowed_skips=[]),
    mutants_apply(
        "quick-mutants-apply", program=Requirement(".build-quick/release/write-mutants", "build-quick-tests")
    ),
    RUNNER,
]

# Otherwise it runs these. Property tests try more cases here, and allocations are counted only here.
OPTIMISED = [
    in_process("optimised-units", arguments=UNITS, allowed_skips=[*UNIT_SKIPS, "needs an unoptimised build"]),
    in_process("simulations", arguments=["--filter ^SimulationTests"], allowed_skips=[]),
    in_process(
        "fuzz-corpus",
        arguments=["--filter ^FuzzTests.OneMistakeTests", "--filter ^FuzzTests --skip OneMistakeTests"],
        allowed_skips=[],
    ),
    clusters("clusters", program=OPTIMISED_TESTS, shards="^ClusterTests"),
    mutants_apply("mutants-apply", program=Requirement(".build/release/write-mutants", "build-tests")),
    RUNNER,
]

CLIENTS = system(
    "clients",
    python("Interop/Clients/main.py", PYTHON_CLIENTS.name),
    requires=[PYTHON_CLIENTS, Requirement("curl", "setup-test")],
    # These take long to install. The nightly suite all-clients requires them.
    allowed_skips=["there is no go", "there is no php", "there is no docker"],
    cores=0.5,
)

SYSTEM = [
    namespaced(
        "networks",
        f"{SWIFT} --no-parallel",
        program=OPTIMISED_TESTS,
        arguments=["--filter ^NetworkTests --skip LoneHolderFaultTests"],
        cores=0.2,
    ),
    namespaced("upgrade", python("System/Node/Upgrade/main.py"), arguments=["--lab"], cores=0.5),
    system("acme", python("Interop/ACME/main.py"), requires=PEBBLE, cores=0.2),
    system("https", unshared("", python("Interop/ACME/one_step.py")), requires=PEBBLE, uses_ports=False, cores=0.2),
    CLIENTS,
    system(
        "packaging",
        f"""Tests/System/Node/Packaging/schemas "$PROGRAM"
        {DEBIAN_PACKAGE}
        archive=$(packaging/archive/build "$PROGRAM" .build/packages)
        lintian --fail-on error "$package"
        python3 Tests/System/Node/Packaging/service.py "$package"
        Tests/System/Node/Packaging/first-minute "$package" "$archive"
        Tests/System/Node/Packaging/installers "$(packaging/rpm/build "$PROGRAM" .build/packages)" "$archive"
        LC_ALL=C.UTF-8 ansible-playbook --syntax-check -i cluster-configs/ansible/{{inventory,playbook}}.yml""",
        requires=[
            CHECKERS,
            *SYSTEMD_12,
            *(Requirement(name, "setup-test") for name in ("lintian", "rpmbuild", "rpmlint", "ansible-playbook")),
        ],
        uses_ports=False,
    ),
    system("api", python("System/Operation/API/main.py", CHECKERS.name), requires=[CHECKERS], cores=0.5),
    namespaced(
        "notifications", python("System/Operation/Notifications/main.py"), arguments=["--only dead_standby"], cores=0.1
    ),
    system("changes", python("System/Operation/Changes/main.py"), cores=0.3),
    system("docs", python("System/Operation/Docs/main.py")),
    Suite(
        "site",
        "python3 Tests/System/Operation/Browser/manual_search.py",
        requires=[*CHROMIUM, Requirement(".build/mkdocs/bin/mkdocs", "tool-mkdocs")],
    ),
    namespaced("first-week", python("System/Operation/Docs/first_week.py"), requires=[*SYSTEMD_12, *PEBBLE, DNSMASQ]),
    in_process(
        "proxy-epoll",
        command=f"GWNODE_ENGINE=epoll {SWIFT} {IO_ONLY}",
        arguments=[
            "--filter '^ProxyTests.*(Flow|Departure|Failover|Tunnel|Chaos|WorkerPool|ClientPolicy|Allocation)Tests'"
        ],
    ),
    system(
        "browser",
        "; ".join(
            python(f"System/Operation/Browser/{name}.py") for name in ("main", "sign_in", "mutual_tls", "cross_site")
        ),
        requires=[*CHROMIUM, Requirement("certutil", "setup-test"), Requirement("curl", "setup-test")],
        cores=0.5,
    ),
    system("dns-01", python("Interop/ACME/dns01.py"), requires=[*PEBBLE, KNOT], cores=0.2),
    system(
        "recipes",
        f"PATH=$PWD/.build/recipes/bin:$PWD/.build/minio/bin:$PATH {python('Interop/Recipes/main.py')}",
        requires=[*CHROMIUM, Requirement(".build/recipes/bin/python", "checkers")],
        cores=0.5,
    ),
    system("examples", python("Interop/Examples/main.py"), requires=[Requirement("curl", "setup-test")], cores=0.2),
    namespaced(
        "faults", python("System/Failover/Faults/main.py"), arguments=["--faults 8 --seed 49 --timing cautious"]
    ),
    namespaced(
        "moves",
        python("System/Failover/Moves/main.py"),
        arguments=["--count 8 --seed 49", "--spread --count 3 --seed 4 --only drain --only kill"],
        cores=0.5,
    ),
    namespaced("admissions", python("System/Failover/Moves/admissions.py"), cores=0.3),
    namespaced(
        "resets",
        python("System/Failover/Moves/resets.py"),
        arguments=["removal", "crash", "owner-crash", "stop"],
        cores=0.3,
    ),
    namespaced(
        "stale-segments",
        python("System/Failover/Moves/stale.py"),
        arguments=[
            *("", "--close --ipv6", "--kill", "--no-forwarding --ipv6", "--no-forwarding --close"),
            *("--delayed", "--delayed --no-forwarding --ipv6"),
        ],
        cores=0.3,
    ),
    namespaced(
        "tunnels",
        scripts_in("System/Failover/Moves"),
        arguments=[
            *(f"probation --successor {fate}" for fate in ("loses-carrier", "dies", "is-killed")),
            "second_failure",
            *(f"without_quorum {name}" for name in ("forwarding", "successor-dies", "successor-reboots")),
        ],
        cores=0.3,
    ),
    namespaced(
        "addresses", python("System/Failover/Addresses/main.py"), requires=[*NAMESPACE_TOOLS, DNSMASQ], cores=0.5
    ),
    namespaced("interfaces", python("System/Failover/Addresses/networks.py"), requires=NAMESPACE_TOOLS, cores=0.3),
    system(
        "switching", python("System/Traffic/Switching/main.py"), requires=[Requirement("curl", "setup-test")], cores=0.2
    ),
    namespaced("convert", python("System/Traffic/Convert/main.py"), requires=ORIGINALS, cores=0.7),
    namespaced(
        "cutover",
        python("System/Traffic/Convert/cutover.py"),
        requires=[*ORIGINALS, Requirement("arping", "setup-test")],
        cores=0.5,
    ),
    system("php", python("System/Traffic/PHP/main.py"), requires=[Requirement("nginx", "setup-test")], cores=0.3),
    system("plans", python("System/Traffic/Plans/main.py"), cores=0.3),
    lifecycle("lifecycle", arguments=["--seed 1"]),
    namespaced(
        "combinations",
        debian_python("System/Traffic/Combinations/main.py"),
        arguments=["--cases 100"],
        requires=COMBINATIONS,
    ),
    namespaced(
        "crashes", python("System/Node/Crashes/main.py"), requires=[*NAMESPACE_TOOLS, Requirement("curl", "setup-test")]
    ),
    namespaced(
        "readiness",
        python("System/Failover/Readiness/main.py"),
        arguments=["host-without-certificate blocked-port"],
        cores=0.2,
    ),
    namespaced("cloud-outage", python("System/Failover/Readiness/cloud_outage.py"), cores=0.1),
    namespaced("exclusive", python("System/Failover/Addresses/exclusive.py"), cores=0.3),
    namespaced("storage", python("System/Consensus/Storage/main.py"), cores=0.2),
    namespaced(
        "mounts",
        python("System/Node/Mounts/main.py"),
        requires=[*NAMESPACE_TOOLS, Requirement("bindfs", "setup-test")],
        allowed_skips=["needs FUSE"],
        cores=0.3,
    ),
    namespaced("stops", python("System/Failover/Stops/main.py"), cores=0.3),
    namespaced("clones", python("System/Consensus/Clones/main.py"), cores=0.3),
    namespaced(
        "reverts",
        scripts_in("System/Consensus/Clones"),
        arguments=[
            "reverts",
            *(f"snapshots {name}" for name in ("together", "one-by-one", "learner", "keep-newer", "keep-older")),
        ],
        cores=0.3,
    ),
    namespaced("recovery", python("System/Consensus/Recovery/main.py"), cores=0.3),
    namespaced("securing", python("System/Consensus/Securing/main.py"), cores=0.3),
    namespaced("lease", python("System/Failover/Lease/main.py"), cores=0.3),
    namespaced(
        "dns-outage", python("System/Consensus/DNSOutage/main.py"), requires=[*NAMESPACE_TOOLS, DNSMASQ], cores=0.3
    ),
    namespaced("routers", python("System/Failover/Routers/safety.py"), cores=0.2),
    namespaced("anycast", python("System/Failover/Routers/anycast_safety.py"), cores=0.2),
    system(
        "tls",
        f"{python('Interop/TLS/main.py', CHECKERS.name)}; {python('Interop/TLS/records.py', CHECKERS.name)}",
        requires=[CHECKERS],
    ),
    system(
        "released",
        f"""[ $# != 0 ] || exec echo 'SKIPPED released: GWNODE_RELEASED is not set'
        {python("System/Node/Released/main.py")}""",
        arguments=RELEASED_PROGRAMS or [""],
        # A clone has no released program. The nightly suite last-release builds one.
        allowed_skips=["GWNODE_RELEASED is not set"],
        cores=0.2,
    ),
    Suite(
        "cloud-hooks",
        "python3 Tests/Interop/Clouds/hooks.py",
        requires=[*NAMESPACE_TOOLS, *(Requirement(name, "setup-test") for name in ("curl", "jq"))],
        uses_ports=False,
    ),
    namespaced("bad-days-checks", 'GWNODE="$PROGRAM" benchmarks/bad-days/test "$@"', requires=ORIGINALS, cores=0.5),
    namespaced("exits", python("System/Harness/Lab/exits.py")),
    Suite(
        "move-checks",
        'python3 -m unittest discover "$@"',
        arguments=["Tests/System/Harness/Lab", "Tests/System/Failover/Moves"],
        uses_ports=False,
    ),
    Suite("setup", "Tests/System/Harness/Setup/run", uses_ports=False),
    # Its clients have real timeouts, so it comes last, when no heavy suite can starve them or their backend.
    mixed(
        "mix",
        arguments=[
            "--transfers 5 --returns 1 --reloads 2 --pauses 3 --seed 49 --timing cautious",
            "--flushes 1 --bans 1 --killed-owners 1 --filtered-owners 1 --seed 49 --timing cautious",
        ],
        cores=1,
    ),
]

INTEROP = [
    nightly(
        "mutants",
        'unset GWNODE_ASSERTIONS; "$PROGRAM" list | xargs -n 1 -P "$(nproc)" "$PROGRAM"',
        program=Requirement(".build-mutants/.build/release/hunt", "build-mutants"),
        is_cpu_bound=True,
    ),
    nightly("spellings", debian_python("Interop/Servers/main.py"), requires=[PYTHON_H2]),
    nightly("tls-peers", debian_python("Interop/TLS/peers.py"), requires=[Requirement("gnutls-cli", "setup-interop")]),
    nightly("http2-isolation", debian_python("Interop/Servers/isolation.py"), requires=[PYTHON_H2]),
    nightly(
        "server-failures",
        debian_python("Interop/Servers/failures.py"),
        requires=[PYTHON_H2, Requirement("ss", "setup-interop")],
    ),
    nightly("misjudgements", python("System/Failover/Readiness/misjudgements.py"), requires=NAMESPACE_TOOLS),
    nightly(
        "conditions", python("System/Failover/Readiness/main.py"), arguments=["--thorough"], requires=NAMESPACE_TOOLS
    ),
    nightly(
        "patroni-address",
        python("Interop/Examples/patroni_address.py"),
        requires=[
            *NAMESPACE_TOOLS,
            *(Requirement(name, "setup-interop") for name in ("patroni", "etcd", "pg_ctlcluster")),
        ],
    ),
    nightly("ntlm", debian_python("Interop/Servers/ntlm.py"), requires=[Requirement("apache2", "setup-interop")]),
    nightly(
        "address-failovers",
        python("System/Failover/Addresses/main.py"),
        arguments=["--times 10 --timing lan"],
        requires=[*NAMESPACE_TOOLS, DNSMASQ],
    ),
    nightly(
        "aws",
        f"for shell in dash bash; do {python('Interop/Clouds/aws.py', AWS.name)} --shell $shell; done",
        requires=[*NAMESPACE_TOOLS, AWS],
        uses_ports=False,
    ),
    nightly(
        "wordpress",
        python("Interop/Servers/wordpress.py"),
        requires=[*NAMESPACE_TOOLS, *CHROMIUM, Requirement("/usr/share/wordpress", "setup-interop")],
    ),
    nightly(
        "databases",
        python("Interop/Servers/databases.py"),
        requires=[
            *NAMESPACE_TOOLS,
            *(Requirement(name, "setup-interop") for name in ("mariadb-install-db", "pg_ctlcluster")),
        ],
    ),
    nightly(
        "traces",
        python("Interop/Servers/traces.py", ".build/opentelemetry/bin/python"),
        requires=[
            Requirement("curl", "setup-interop"),
            Requirement(".build/opentelemetry/bin/python", "tool-opentelemetry"),
        ],
    ),
    nightly(
        "survival",
        f"PYTHONPATH+=:$PWD/Tests/System/Failover/Moves {debian_python('Interop/Servers/survival.py')}",
        requires=[Requirement("mosquitto", "setup-interop")],
    ),
    nightly(
        "identity",
        f"PYTHONPATH+=:$PWD/Tests/System/Operation/Browser "
        f'{debian_python("Interop/Servers/identity.py")} "$PWD/.build/identity"',
        requires=[
            Requirement("chromium", "setup-interop"),
            Requirement(".build/identity/oauth2-proxy", "tool-identity"),
        ],
    ),
    nightly(
        "dns",
        unshared("--mount --uts", f'{python("Interop/Servers/names.py")} "$PWD/.build/consul/bin/consul"'),
        requires=[Requirement("ip", "setup-interop"), Requirement(".build/consul/bin/consul", "tool-consul")],
    ),
    nightly(
        "dns-01-authoritative",
        unshared("--mount --uts", f"{python('Interop/ACME/dns01.py')} --authoritative"),
        requires=[*PEBBLE, KNOT],
    ),
    nightly(
        "bgp-failover",
        f"ROUTING_DAEMONS=.build/routers {python('System/Failover/Routers/failover.py')}",
        requires=ROUTERS,
    ),
    nightly(
        "bgp-anycast",
        f"ROUTING_DAEMONS=.build/routers {python('System/Failover/Routers/anycast.py')}",
        requires=ROUTERS,
    ),
    nightly(
        "anycast-scale",
        f"ROUTING_DAEMONS=.build/routers {python('System/Failover/Routers/anycast_scale.py')}",
        requires=ROUTERS,
    ),
    nightly("real-examples", f"{python('Interop/Examples/main.py')} --real .build/kubernetes", requires=KUBERNETES),
    nightly(
        "kubernetes",
        # The API refuses endpoints on loopback, so the pods get a network. /run will hold a service account.
        unshared(
            "--pid --fork --kill-child --mount-proc",
            f"""ip route add local 10.9.0.0/16 dev lo
            mount -t tmpfs tmpfs /run
            PATH+=:$PWD/.build/kubernetes/bin {python("Interop/Examples/kubernetes_services.py")}""",
        ),
        requires=KUBERNETES,
    ),
    nightly(
        "stream-moves",
        f"{python('System/Failover/Moves/main.py')} --streams",
        arguments=["--count 30"],
        requires=NAMESPACE_TOOLS,
    ),
    nightly(
        "tls-moves",
        f"{debian_python('System/Failover/Moves/main.py')} --tls",
        arguments=["--count 30"],
        requires=[PYTHON_H2],
    ),
    nightly("planned-moves", debian_python("System/Failover/Moves/planned.py"), requires=[PYTHON_H2]),
]

# A release must pass these in addition to CI.
RELEASE = [
    *QUICK,
    in_process(
        "proxy-tls",
        command=f"GWNODE_TEST_TLS=1 {SWIFT} {IO_ONLY} --skip requestsComeThroughOrAreRefused",
        arguments=["--filter '^ProxyTests.*(Flow|Failover|Tunnel|ClientPolicy)Tests'"],
        allowed_skips=[*UNIT_SKIPS, "counts what a plain socket takes"],
    ),
    in_process(
        "proxy-whole-buffers",
        command=f"GWNODE_WHOLE_BUFFERS=1 {SWIFT} {IO_ONLY}",
        arguments=["--filter '^ProxyTests.*(Engine|Flow|Tunnel)Tests'"],
    ),
    nightly(
        "last-release", python("System/Node/Released/main.py"), arguments=LAST_RELEASES, requires=LAST_RELEASE_BUILD
    ),
]

NIGHTLY = [
    nightly(
        "address-sanitizer",
        # The Swift runtime's permanent allocations would count as leaks. Unoptimised Swift allocates so much that the
        # default quarantine, and returning its pages, would take half of the time.
        f"ASAN_OPTIONS=detect_leaks=0:quarantine_size_mb=16:allocator_release_to_os_interval_ms=-1 {SWIFT}",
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
        arguments=["--only random --first 100 --seeds 300"],
        requires=ORIGINALS,
        uses_ports=False,
    ),
    nightly("fuzzers", 'Tests/Fuzz/run "$@"', program=None),
    nightly(
        "differential",
        python("Fuzz/Differential/compare.py", PYTHON_CLIENTS.name),
        program=Requirement(".build-quick/release/forward-messages", "build-forward-messages"),
        requires=[PYTHON_CLIENTS],
    ),
    nightly(
        "soak",
        '"$PROGRAM" "$@"',
        program=Requirement(".build/release/soak", "build-soak"),
        arguments=["--seeds 1000000000 --seconds 600"],
    ),
    nightly(
        "failover-soak",
        '"$PROGRAM" "$@"',
        program=Requirement(".build/release/soak", "build-soak"),
        arguments=[
            "--scenario moves --seeds 5000",
            "--scenario moves --seeds 5000 --first 5001",
            "--scenario forwarded-moves --seeds 2000",
            "--scenario forwarding --seeds 2000",
            "--scenario spread --seeds 1000",
            "--scenario needs --seeds 1000",
            "--scenario lone --seeds 1000",
            "--scenario slowdown --seeds 1000",
            "--scenario long-lease --seeds 1000",
        ],
        is_cpu_bound=True,
    ),
    nightly(
        "lone-holder",
        f"GWNODE_LONE_FAULTS=${{GWNODE_LONE_FAULTS:-300}} {SWIFT}",
        program=OPTIMISED_TESTS,
        arguments=["--filter LoneHolderFaultTests"],
        requires=NAMESPACE_TOOLS,
        timeout_minutes=240,
    ),
    nightly(
        "image",
        f'{DEBIAN_PACKAGE}; unshare --mount Tests/System/Node/Packaging/image "$package"',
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
        requires=[
            *SYSTEMD_12,
            *(Requirement(name, "setup-ansible") for name in ("ansible-playbook", "ssh")),
            Requirement(".build-released/gwnode.deb", "build-released"),
        ],
    ),
    nightly("post-quantum", 'Tests/Interop/TLS/on-debian-13 "$PROGRAM"', requires=SYSTEMD_13),
    nightly(
        "service-debian-13",
        f"""{DEBIAN_PACKAGE}
        python3 Tests/System/Operation/Docs/first_week.py "$PROGRAM" --debian 13
        python3 Tests/System/Node/Packaging/service.py "$package" --debian 13 "$@" """,
        requires=[*SYSTEMD_13, *PEBBLE, DNSMASQ],
    ),
    nightly(
        "service-debian-kernel",
        f'{DEBIAN_PACKAGE}; python3 Tests/System/Node/Packaging/service.py "$package" --vm "$@"',
        requires=EMULATOR,
    ),
    nightly(
        "service-upgrade",
        f"""{DEBIAN_PACKAGE}
        python3 Tests/System/Node/Packaging/rolling_upgrade.py "$package" .build-released/gwnode.deb "$@" """,
        requires=[*MIX, *SYSTEMD_12, Requirement(".build-released/gwnode.deb", "build-released")],
    ),
    nightly(
        "all-combinations",
        debian_python("System/Traffic/Combinations/main.py"),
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
        arguments=["--check"],
        requires=[
            *ORIGINALS,
            DNSMASQ,
            *(Requirement(name, "setup-test") for name in ("bindfs", "h2load", "redis-server", "wrk")),
            *(Requirement(name, "setup-bad-days") for name in ("gunicorn", "uwsgi_python3")),
        ],
        uses_ports=False,
    ),
    nightly("guides", python("System/Operation/Docs/guides.py"), requires=[*SYSTEMD_12, *PEBBLE, DNSMASQ]),
    nightly("all-notifications", python("System/Operation/Notifications/main.py"), requires=NAMESPACE_TOOLS),
    nightly("acme-renew", unshared("", f"{python('Interop/ACME/one_step.py')} --renew"), requires=PEBBLE),
    nightly("acme-scale", python("Interop/ACME/scale.py"), requires=PEBBLE),
    replace(
        CLIENTS, name="all-clients", requires=[*CLIENTS.requires, Requirement("php", "setup-clients")], allowed_skips=[]
    ),
    lifecycle(
        "long-lifecycle",
        arguments=[*["--steps 100"] * 10, *(f"--released {program} --steps 50" for program in LAST_RELEASES[-1:])],
        requires=[*MIX, *LAST_RELEASE_BUILD],
        cores=1.2,
        timeout_minutes=60,
    ),
    nightly(
        "default-lifecycle",
        python("System/Failover/Lifecycle/main.py"),
        arguments=["--steps 50 --timing lan"] * 2,
        requires=MIX,
        uses_ports=False,
    ),
    mixed(
        "long-mix",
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
        arguments=[f"--released {program} --transfers 10 --drains 1" for program in LAST_RELEASES[-1:]],
        requires=[*MIX, *LAST_RELEASE_BUILD],
    ),
    *RELEASE,
    *INTEROP,
]

TIERS = {
    "quick": QUICK,
    "optimised": OPTIMISED,
    "system": SYSTEM,
    "nightly": NIGHTLY,
    "release": RELEASE,
    "interop": INTEROP,
}
