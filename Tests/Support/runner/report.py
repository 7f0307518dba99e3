"""Decides whether suites have passed, and prints the results."""

import os
from collections import Counter
from dataclasses import dataclass, field

from runner.jobs import Job
from runner.logs import Log
from runner.suite import Suite


@dataclass
class Result:
    suite: Suite
    jobs: list[Job] = field(default_factory=list)
    skips: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    swift_test_count: int = 0

    def add_skip(self, skip: str) -> None:
        self.skips.append(skip)
        if os.environ.get("CI") and not any(allowed in skip for allowed in self.suite.allowed_skips):
            self.failures.append(f"CI does not allow this skip: {skip}")

    def add_ended(self, job: Job) -> str:
        """Records the job's outcome, and returns a line about it."""
        log = Log(job.log)
        earlier_failures = len(self.failures)
        self.swift_test_count += log.swift_test_count()
        if job.exit_code != 0:
            self.failures.append(f"exit code {job.exit_code}; the log is {job.log}\n{log.excerpt()}")
        elif self.suite.is_swift and log.swift_test_count() == 0:
            self.failures.append(f"no test matches {job.arguments}")
        for skip in log.skips():
            self.add_skip(skip)
        status = "FAILED" if len(self.failures) > earlier_failures else "passed"
        return f"{job.log.stem} {status} in {job.ended - job.started:.0f} s  {log.summary()}".rstrip()

    @property
    def status(self) -> str:
        if self.failures:
            return "FAILED"
        if any(job.exit_code is None for job in self.jobs):
            return "stopped"
        return "passed" if self.jobs else "skipped"


def print_row(name: str, status: str, results: list[Result], skips: str) -> None:
    jobs = [job for result in results for job in result.jobs if job.exit_code is not None]
    wall = max(job.ended for job in jobs) - min(job.started for job in jobs) if jobs else 0
    cpu = sum(job.cpu_seconds for job in jobs)
    tests = sum(result.swift_test_count for result in results) or ""
    print(f"{name:22}{status:8}{tests:>6}{wall:6.0f} s{cpu:6.0f} s  {skips}".rstrip())


def print_report(results: list[Result]) -> bool:
    """Prints the failures and the table, and returns whether the run has passed."""
    for result in results:
        for failure in result.failures:
            print(f"\n--- {result.suite.name}: {failure}")
    print(f"\n{'suite':22}{'result':8}{'tests':>6}{'wall':>8}{'CPU':>8}  skips")
    for result in results:
        reasons = Counter(skip.partition(": ")[2] for skip in result.skips)
        skips = "; ".join(f"{reason} ({count})" for reason, count in reasons.items())
        print_row(result.suite.name, result.status, [result], skips)
    has_passed = all(result.status in {"passed", "skipped"} for result in results)
    print_row("total", "passed" if has_passed else "FAILED", results, str(sum(len(result.skips) for result in results)))
    return has_passed
