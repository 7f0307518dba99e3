"""The command line of Tests/run."""

import argparse
import contextlib
import os
import re
import shlex
import signal
import subprocess
from dataclasses import replace
from pathlib import Path

from lab import ROOT

from runner.jobs import Job, run_jobs
from runner.report import Result, print_report
from runner.suite import Suite
from runner.supervisor import STOP_SIGNALS

CI_TIERS = ["optimised", "system"]


def in_repository(path: str) -> Path:
    return Path(os.path.relpath(Path(path).resolve(), ROOT))


def parse(tiers: dict[str, list[Suite]], words: list[str]) -> tuple[argparse.Namespace, list[Suite]]:
    parser = argparse.ArgumentParser(
        prog="Tests/run",
        usage="%(prog)s [OPTION…] [SUITE|TIER…] [-- ARGUMENT…]",
        description="Runs test suites in parallel. It builds and installs nothing; `make test-SUITE` does.",
        epilog="The arguments after -- replace those of one suite, which then has no timeout. Paths in them are "
        "relative to the repository. If CI is set, a skip fails unless Tests/Support/runner/table allows it.",
    )
    parser.add_argument("names", nargs="*", type=str.lower, metavar="SUITE|TIER", help="the default is quick")
    parser.add_argument("--list", action="store_true", help="print the suites with their tiers and purposes")
    parser.add_argument(
        "--covering",
        nargs="+",
        type=in_repository,
        metavar="PATH",
        help="keep only the suites that cover one of these files or folders; the default tiers are then those of CI",
    )
    parser.add_argument("--make-targets", action="store_true", help="print the make targets that the suites need")
    parser.add_argument("--binary", type=os.path.abspath, help="the gwnode to test, in place of the one that was built")
    parser.add_argument("--cores", type=float, default=len(os.sched_getaffinity(0)), help="0 runs one at a time")
    parser.add_argument("--logs", type=os.path.abspath, default=str(ROOT / ".build/test-logs"), metavar="FOLDER")
    end = words.index("--") if "--" in words else len(words)
    options = parser.parse_intermixed_args(words[:end])
    options.arguments = words[end + 1 :]

    default_tiers = CI_TIERS if options.covering else ["quick"]
    names = set(options.names or (tiers if options.list else default_tiers))
    selected = {suite.name: suite for tier in tiers for suite in tiers[tier] if names & {tier, suite.name}}
    if unknown := names - {*tiers, *selected}:
        parser.error(f"there is no suite or tier {', '.join(sorted(unknown))}; see --list")
    if options.covering:
        selected = {name: suite for name, suite in selected.items() if any(map(suite.is_affected_by, options.covering))}
        if not selected:
            parser.error(f"no suite of {', '.join(sorted(names))} covers {', '.join(map(str, options.covering))}")
    if options.arguments and len(selected) != 1:
        parser.error("arguments after -- need exactly one suite")
    return options, [with_options(suite, options) for suite in selected.values()]


def with_options(suite: Suite, options: argparse.Namespace) -> Suite:
    if options.arguments:
        suite = replace(suite, arguments=[shlex.join(options.arguments)], shards="", timeout_minutes=0)
    if options.binary and suite.program and Path(suite.program.name).name == "gwnode":
        suite = replace(suite, program=replace(suite.program, name=options.binary))
    return suite


def arguments_by_job(suite: Suite) -> dict[str, str]:
    if suite.program and suite.shards:
        command = [suite.program.name, "--testing-library", "swift-testing", "--list-tests"]
        tests = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
        # The identifiers look like ClusterTests.ClusterTests/FailoverTests/test(). Deeper suites share a process.
        shards = sorted({"/".join(test.split("/")[:2]) for test in tests if re.search(suite.shards, test)})
        return {
            f"{suite.name}-{number}-{shard.split('/')[-1]}": shlex.join(["--filter", f"^{re.escape(shard)}(/|$)"])
            for number, shard in enumerate(shards, 1)
        }
    if len(suite.arguments) == 1:
        return {suite.name: suite.arguments[0]}
    return {f"{suite.name}-{number}": arguments for number, arguments in enumerate(suite.arguments, 1)}


def plan(suite: Suite, logs: Path) -> Result:
    """Returns the suite's jobs, or the reason why it cannot run."""
    result = Result(suite)
    if suite.program and not suite.program.is_met():
        result.failures.append(f"{suite.program.name} is missing; run `make {suite.program.make_target}`")
    elif missing := [requirement for requirement in suite.requires if not requirement.is_met()]:
        result.add_skip(f"{suite.name}: needs {missing[0].name} from `make {missing[0].make_target}`")
    else:
        result.jobs = [Job(suite, words, logs / f"{name}.log") for name, words in arguments_by_job(suite).items()]
        if not result.jobs:
            result.failures.append(f"no test matches {suite.shards}")
    return result


def interrupt(*_: object) -> None:
    # Make passes a signal on, so it can arrive twice. The second one must not interrupt the cleanup.
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


def run(suites: list[Suite], options: argparse.Namespace) -> bool:
    os.chdir(ROOT)
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    os.environ.update(PYTHONPATH=str(ROOT / "Tests/Support"), PYTHONDONTWRITEBYTECODE="1", PYTHONUNBUFFERED="1")
    if options.binary:
        os.environ["GWNODE_BINARY"] = options.binary
    logs = Path(options.logs)
    logs.mkdir(parents=True, exist_ok=True)
    results = {suite.name: plan(suite, logs) for suite in suites}
    jobs = [job for result in results.values() for job in result.jobs]

    def on_end(job: Job) -> None:
        ended = sum(other.exit_code is not None for other in jobs)
        print(f"[{ended}/{len(jobs)}] {results[job.suite.name].add_ended(job)}", flush=True)

    print(f"Running {', '.join(results)}. The logs are in {logs}.", flush=True)
    for number in STOP_SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, interrupt)
    # A whole Swift suite prints thousands of lines.
    shows_output = len(jobs) == 1 and (bool(options.arguments) or not jobs[0].suite.is_swift)
    with contextlib.suppress(KeyboardInterrupt):
        run_jobs(jobs, options.cores, on_end, shows_output=shows_output)
    return print_report(list(results.values()))


def main(tiers: dict[str, list[Suite]], words: list[str]) -> int:
    options, suites = parse(tiers, words)
    if options.list:
        for suite in suites:
            its_tiers = ",".join(tier for tier in tiers if any(other.name == suite.name for other in tiers[tier]))
            print(f"{suite.name:22}{its_tiers:32}{suite.purpose}")
    elif options.make_targets:
        # Tools come first, so that a password prompt or a failed installation does not wait for a build.
        requirements = [tool for suite in suites for tool in suite.requires] + [suite.program for suite in suites]
        print(*dict.fromkeys(requirement.make_target for requirement in requirements if requirement))
    elif not run(suites, options):
        return 1
    return 0
