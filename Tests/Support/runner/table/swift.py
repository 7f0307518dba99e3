"""The tiers of `make test`."""

from runner.suite import Requirement, Suite
from runner.table.commands import UNIT_SKIPS, UNITS, clusters, in_process, mutants_apply
from runner.table.folders import FUZZED, MODULES, SIMULATED
from runner.table.requirements import OPTIMISED_TESTS, QUICK_TESTS

RUNNER = Suite(
    "runner",
    'python3 Tests/System/Harness/Runner/main.py "$@"',
    purpose="The runner reports failures and skips, selects suites, and leaves no process behind.",
    covers=["Tests/Support/runner"],
    uses_ports=False,
)

# `make test` runs these if there is no current release build. Only they check for access to stale slots.
QUICK = [
    in_process(
        "units",
        purpose="Each module passes its unit tests, without access to a stale slot.",
        covers=[*MODULES, "Tests/Unit"],
        program=QUICK_TESTS,
        arguments=UNITS,
        allowed_skips=[*UNIT_SKIPS, "needs an optimised"],
        timeout_minutes=40,
    ),
    in_process(
        "quick-simulations",
        purpose="Raft, failovers, backends and uploads keep their invariants in unoptimised simulations.",
        covers=SIMULATED,
        program=QUICK_TESTS,
        arguments=["--filter ^SimulationTests"],
        allowed_skips=["needs an optimised build"],
        timeout_minutes=40,
    ),
    clusters(
        "quick-clusters",
        purpose="Unoptimised nodes on loopback fail over, restart, recover and change their members.",
        covers=["Sources/Raft", "Sources/Gateway/Node"],
        program=QUICK_TESTS,
        # With unoptimised nodes, all ClusterTests would take minutes of processor time.
        shards="^ClusterTests.*/(Drill|Failover|FaultyNode|Membership|Recovery|Restart|Witness)Tests/",
    ),
    in_process(
        "quick-fuzz-corpus",
        purpose="The parsers survive the fuzz corpus, without optimisation.",
        covers=FUZZED,
        program=QUICK_TESTS,
        arguments=["--filter ^FuzzTests"],
        allowed_skips=[],
    ),
    mutants_apply(
        "quick-mutants-apply",
        purpose="Each mutant still matches the source that it changes, without a release build.",
        covers=SIMULATED,
        program=Requirement(".build-quick/release/write-mutants", "build-quick-tests"),
    ),
    RUNNER,
]

# Otherwise it runs these. Property tests try more cases here, and allocations are counted only here.
OPTIMISED = [
    in_process(
        "optimised-units",
        purpose="Each module passes its unit tests with more cases, and requests allocate nothing.",
        covers=[*MODULES, "Tests/Unit"],
        arguments=UNITS,
        allowed_skips=[*UNIT_SKIPS, "needs an unoptimised build"],
    ),
    in_process(
        "simulations",
        purpose="Simulated clusters keep the invariants of Raft, failovers, backends and uploads.",
        covers=SIMULATED,
        arguments=["--filter ^SimulationTests"],
        allowed_skips=[],
    ),
    in_process(
        "fuzz-corpus",
        purpose="The parsers survive the fuzz corpus, and no single mistake in a configuration stops a node.",
        covers=[*FUZZED, "cluster-configs", "docs"],
        arguments=["--filter ^FuzzTests.OneMistakeTests", "--filter ^FuzzTests --skip OneMistakeTests"],
        allowed_skips=[],
    ),
    clusters(
        "clusters",
        purpose="Real nodes on loopback join, replicate, proxy and fail over as the commands tell them.",
        covers=[
            "Sources/Raft",
            "Sources/gwnode",
            "Sources/Gateway/Admin",
            "Sources/Gateway/Control",
            "Sources/Gateway/Node",
            "Sources/Gateway/Proxy",
            "Sources/Gateway/State",
            "Tests/System/Cluster",
        ],
        program=OPTIMISED_TESTS,
        shards="^ClusterTests",
    ),
    mutants_apply(
        "mutants-apply",
        purpose="Each mutant still matches the source that it changes.",
        covers=SIMULATED,
        program=Requirement(".build/release/write-mutants", "build-tests"),
    ),
    RUNNER,
]
