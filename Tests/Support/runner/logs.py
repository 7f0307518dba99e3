"""Finds skips, counts of tests and failures in the output of a suite."""

import re
from pathlib import Path

COLOUR = re.compile(r"\x1b\[[\d;]*m")
SWIFT_SKIP = re.compile(r'\S+ Test (.+) (?:skipped|was cancelled after [\d.]+ seconds)(?:: "(.*)"|\.)')
# These tests do run, in another process of the same suite.
RUNS_ELSEWHERE = re.compile(r": (runs inside \w+|starts the namespace)$")
SWIFT_COUNT = re.compile(r"\S+ Test run with (\d+) tests? ")
OTHER_COUNT = re.compile(r"Ran \d+ tests? in |\w+: \d+ passed")
SWIFT_PROGRESS = re.compile(r"\s*[◇✔➜]")
FAILURE = re.compile(r"✘ .*recorded an issue|Fatal error|FAILED|^Traceback|(ERROR|WARNING): (\w+Sanitizer|libFuzzer)")
CONTEXT_LINES, MAX_FAILURES, MAX_LINE_LENGTH = 25, 12, 400


class Log:
    def __init__(self, path: Path) -> None:
        self.lines = COLOUR.sub("", path.read_text(encoding="utf-8", errors="replace")).splitlines()

    def skips(self) -> list[str]:
        """Returns each skip as "what: reason"."""
        found = []
        for line in self.lines:
            if line.startswith("SKIPPED "):
                found.append(line.removeprefix("SKIPPED "))
            elif match := SWIFT_SKIP.fullmatch(line):
                found.append(f"{match[1]}: {match[2] or 'no reason is given'}")
        return [skip for skip in dict.fromkeys(found) if not RUNS_ELSEWHERE.search(skip)]

    def swift_test_count(self) -> int:
        # A failure can quote the count of a nested run, so only the last one is valid.
        return next((int(match[1]) for match in map(SWIFT_COUNT.match, reversed(self.lines)) if match), 0)

    def summary(self) -> str:
        """Returns the suite's own count of its tests, if it prints one."""
        counts = [line for line in self.lines if SWIFT_COUNT.match(line) or OTHER_COUNT.match(line)]
        checks = sum(line.startswith("ok: ") for line in self.lines)
        return counts[-1] if counts else f"{checks} checks passed" if checks else ""

    def excerpt(self) -> str:
        """Returns the first failure with its details, one line for each further one, and the end of the log."""
        # The last progress lines stay, because they name the test that has hung.
        lines = [line for line in self.lines[:-4] if not SWIFT_PROGRESS.match(line)] + self.lines[-4:]
        numbers = range(len(lines))
        failures = [number for number in numbers if FAILURE.search(lines[number])][:MAX_FAILURES]
        details = numbers[failures[0] :][:CONTEXT_LINES] if failures else ()
        shown = {*failures, *details, *numbers[-CONTEXT_LINES:]}
        return "\n".join(
            lines[number][:MAX_LINE_LENGTH] if number in shown else "…"
            for number in numbers
            if number in shown or number + 1 in shown
        )
