"""The commands and the kinds of suite that the tiers share."""

import math
import shlex
from collections.abc import Sequence
from functools import partial

from runner.suite import Suite
from runner.table.requirements import AVAILABLE_RELEASE, GWNODE, MIX, NAMESPACE_TOOLS, OPTIMISED_TESTS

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


def with_release(name: str, script: str, *, purpose: str, covers: Sequence[str], cases: Sequence[str] = ("",)) -> Suite:
    """The script gets the previous release and one case. A plain clone has no such program, and skips the suite."""
    missing = "GWNODE_RELEASED is not set"
    return namespaced(
        name,
        f"""[ $# != 0 ] || exec echo 'SKIPPED {name}: {missing}'
        {python(script)}""",
        purpose=purpose,
        covers=covers,
        arguments=[f"{AVAILABLE_RELEASE} {case}".strip() for case in cases] if AVAILABLE_RELEASE else [""],
        allowed_skips=[missing],
        cores=0.2,
    )
