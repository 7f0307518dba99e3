"""Tests the runner with suites that are a line of shell."""

import contextlib
import io
import os
import signal
import tempfile
import unittest
from functools import partial
from pathlib import Path
from unittest import mock

from lab import ROOT
from runner import catalogue
from runner.main import main
from runner.suite import Requirement, Suite

COUNT = "✔ Test run with 2 tests in 1 suite passed after 0.1 seconds."
make_suite = partial(Suite, purpose="It works.", covers=[])


class RunnerTests(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)

    def expect(self, exit_code, *suites, words=(), ci=""):
        with mock.patch.dict(os.environ, CI=ci), contextlib.redirect_stdout(io.StringIO()) as output:
            found = main({"quick": list(suites)}, ["--logs", str(self.folder), "--cores", "2", *words])
        assert found == exit_code, output.getvalue()
        return output.getvalue()

    def swift(self, *lines, **settings):
        program = self.folder / "fake.xctest"
        program.write_text("\n".join(["#!/bin/sh", "cat <<'END'", *lines, "END", ""]), encoding="utf-8")
        program.chmod(0o755)
        return make_suite("swift", '"$PROGRAM"', Requirement(str(program), "build"), **settings)

    def test_failure_is_shown_and_other_suites_still_run(self):
        output = self.expect(
            1, make_suite("bad", "echo FAILED: why; seq 1000; false; true"), make_suite("good", "true")
        )
        assert "FAILED: why" in output
        assert "good passed" in output

    def test_skip_fails_only_in_ci_and_unless_allowed(self):
        for line in (
            "SKIPPED one(): no tool",
            '➜ Test one(engine:) skipped: "no tool"',
            '➜ Test one() was cancelled after 0.1 seconds: "no tool"',
        ):
            assert "no tool (1)" in self.expect(0, self.swift(line, COUNT))
            self.expect(1, self.swift(line, COUNT, allowed_skips=["no root"]), ci="true")
            self.expect(0, self.swift(line, COUNT, allowed_skips=["no tool"]), ci="true")

    def test_other_mentions_of_skipping_are_no_skips(self):
        lines = ['➜ Test one() skipped: "runs inside OuterTests"', '◇ Test "it is never skipped: it stops" started.']
        assert COUNT in self.expect(0, self.swift(*lines, COUNT), ci="true")

    def test_missing_tool_fails_only_in_ci(self):
        suite = make_suite("one", "false", requires=[Requirement("no-such-tool", "tools")])
        assert "needs no-such-tool" in self.expect(0, suite)
        self.expect(1, suite, ci="true")

    def test_missing_program_always_fails(self):
        assert "make build" in self.expect(1, make_suite("one", "true", Requirement("no/gwnode", "build")))

    def test_swift_suite_without_tests_fails(self):
        assert "no test matches" in self.expect(1, self.swift(COUNT.replace("2", "0")))
        assert "no test matches" in self.expect(1, self.swift(COUNT, shards="^A"))

    def test_each_swift_suite_gets_a_process(self):
        tests = ["A.A/B/one()", "A.A/B/two()", "A.A/C/one()", "Other.D/one()"]
        assert "[2/2]" in self.expect(0, self.swift(*tests, COUNT, shards="^A"))

    def test_arguments_and_binary_replace_the_defaults(self):
        suite = make_suite(
            "one", '[ "$PROGRAM $# $1" = "/bin/sh 1 a b" ]', Requirement("no/gwnode", "build"), ["x", "y"]
        )
        self.expect(0, suite, words=["One", "--binary", "/bin/sh", "--", "a b"])

    def test_paths_select_the_suites_that_cover_them(self):
        suites = [
            make_suite("core", "true", covers=["Sources/Raft/Core"]),
            make_suite("raft", "true", covers=["Sources/Raft"]),
            make_suite("script", "python3 Tests/System/One/main.py"),
        ]
        for path, names in {
            "Sources/Raft/Core/Log.swift": ["core", "raft"],
            "Sources/Raft/CoreTwo": ["raft"],
            "Sources": ["core", "raft"],
            "Tests/System/One/helper.py": ["script"],
        }.items():
            lines = self.expect(0, *suites, words=["--list", "--covering", str(ROOT / path)]).splitlines()
            assert [line.split()[0] for line in lines] == names, path
            assert all(line.endswith("It works.") for line in lines)

    def test_catalogue_finds_missing_and_uncovered_folders(self):
        for name in ("Covered/Below", "Uncovered"):
            (self.folder / "Sources" / name).mkdir(parents=True)
            (self.folder / "Sources" / name / "File.swift").touch()
        suite = make_suite("one", "true", covers=["Sources/Covered", "Sources/Gone"])
        assert catalogue.problems([suite], self.folder) == [
            "the suite one covers Sources/Gone, which is not a folder",
            "no suite covers Sources/Uncovered",
        ]

    def test_suites_run_in_parallel(self):
        pipe = self.folder / "pipe"
        os.mkfifo(pipe)
        self.expect(
            0, make_suite("a", f"cat {pipe}", uses_ports=False), make_suite("b", f"echo >{pipe}", uses_ports=False)
        )

    def test_timeout_fails(self):
        assert "Timed out" in self.expect(1, make_suite("one", "sleep 600", timeout_minutes=0.001))

    def test_no_process_outlives_its_suite(self):
        pid = self.folder / "pid"
        daemon = f"(setsid sleep 600 & echo $! >{pid})"
        self.expect(0, make_suite("one", daemon))
        assert not Path("/proc", pid.read_text().strip()).exists()
        for number in (signal.SIGINT, signal.SIGTERM):
            assert "stopped" in self.expect(
                1, make_suite("one", f"{daemon}; kill -{int(number)} {os.getpid()}; sleep 600")
            )
            assert not Path("/proc", pid.read_text().strip()).exists()


unittest.main()
