"""Follows the steps of a page, as its reader would. CONTRIBUTING.md says how a page marks them."""

import re
import shlex
import time

import edits
import outputs
from lab import ROOT
from lab.checks import CheckError
from lab.systemd import Container
from lab.waiting import TIMEOUT, WaitError, wait_for
from pages import Block, Page
from services import ACME_DIRECTORY, TRUSTED_ROOTS
from testbed import NODE_FILE, Testbed, write

GATEWAY_FILE = "gateway.json5"
RETRY_SECONDS = 30
# In a command, each of these words stands for the last such secret that was printed.
PLACEHOLDERS = {"TOKEN": re.compile(r"gwjoin_\S+"), "KEY": re.compile(r"\bgw_[\w-]{20,}")}
# These commands only observe, so they are repeated until the cluster has caught up.
OBSERVATION = re.compile(
    r"(curl|grep|tail|cat|ls|ip|journalctl|openssl s_client|for .*; do curl"
    r"|gwnode (status|events|requests|explain|limits|\S+ (list|show)))\b"
)
# These commands print less on a terminal, and the pages show what a reader sees there.
SHORT_ON_TERMINAL = re.compile(r"^(gwnode (?:status|events)[\w -]*)(?:#.*)?$", re.MULTILINE)
ON_TERMINAL = r"NO_COLOR=1 script --quiet --return --command 'stty cols 160 rows 50; \1' /dev/null"
EXPORTS = "/root/.exports"


def only_observes(script: str) -> bool:
    commands = [line for line in script.splitlines() if re.match(r"[^\s#]", line)]
    return all(map(OBSERVATION.match, commands))


def with_test_authority(file: str) -> str:
    """Points each `acme` at Pebble."""
    settings = f' directory: "{ACME_DIRECTORY}", authority: "{TRUSTED_ROOTS}",'
    without_directories = re.sub(r' ?directory: "https://[^"]*",?', "", file.replace(settings, ""))
    return without_directories.replace("acme: {", "acme: {" + settings)


class Reader:
    def __init__(self, testbed: Testbed, *, shows_output: bool = False) -> None:
        self.testbed, self.shows_output = testbed, shows_output
        self.secrets: dict[str, str] = {}

    def follow(self, page: Page) -> None:
        name, began = page.path.relative_to(ROOT), time.monotonic()
        for machine in self.testbed.machines.values():
            write(machine, EXPORTS, "")
        for step in page.steps:
            try:
                self.take(step)
            except CheckError as error:
                raise CheckError(f"{name}:{step.line}: {error}") from None
        print(f"ok: {name}: {len(page.steps)} steps in {time.monotonic() - began:.1f} s", flush=True)

    def take(self, step: Block) -> None:
        place = step.notes.get("on", "each" if step.file == NODE_FILE else "gw1")
        for machine in self.testbed.select(place):
            self.take_on(machine, step)

    def take_on(self, machine: Container, step: Block) -> None:
        content = step.text.partition("\n")[2]
        if step.file is None:
            self.check(machine, step, step.text)
        elif step.file == GATEWAY_FILE:
            edited = edits.apply(content, machine.run("gwnode config show 2>/dev/null") + "\n")
            write(machine, GATEWAY_FILE, with_test_authority(edited))
            if "not applied" not in step.notes:
                # A reader has a terminal, and answers its question with yes.
                self.check(machine, step, f"VISUAL='cp {GATEWAY_FILE}' gwnode config edit --yes")
        elif step.file == NODE_FILE:
            write(machine, NODE_FILE, edits.apply(content, machine.run(f"cat {NODE_FILE}") + "\n"))
        else:
            write(machine, step.file, step.text)

    def check(self, machine: Container, step: Block, script: str) -> None:
        report, began = "", time.monotonic()

        def behaves_as_shown() -> bool:
            nonlocal report
            code, output = self.execute(machine, script, step.notes.get("input"))
            report = f"on {machine.name},\n{step.text.strip()}\n-- exits with {code} and prints:\n{output}"
            has_right_code = (code != 0) == ("fails" in step.notes)
            return has_right_code and (step.output is None or outputs.matches(output, step.output))

        try:
            wait_for("the step", behaves_as_shown, RETRY_SECONDS if only_observes(script) else 0, interval=0.2)
        except WaitError:
            raise CheckError(report + (f"-- but the page shows:\n{step.output}" if step.output else "")) from None
        if self.shows_output:
            print(f"line {step.line}, {time.monotonic() - began:.1f} s: {report}", flush=True)

    def execute(self, machine: Container, script: str, typed: str | None) -> tuple[int, str]:
        for word, secret in self.secrets.items():
            script = re.sub(rf"(?<![\w$]){word}(?![\w=])", secret, script)
        script = SHORT_ON_TERMINAL.sub(ON_TERMINAL, script)
        # On a terminal, curl shows no progress meter beside a response.
        session = f"""curl() {{ command curl --no-progress-meter "$@"; }}
            export USER=root EDITOR=true; source {EXPORTS}; trap 'export -p > {EXPORTS}' EXIT\n{script}"""
        redirection = "" if typed is None else f"<<< {shlex.quote(typed)}"
        result = machine.execute(f"timeout {TIMEOUT} bash -ec {shlex.quote(session)} {redirection}")
        for word, pattern in PLACEHOLDERS.items():
            if printed := pattern.findall(result.stdout):
                self.secrets[word] = printed[-1]
        return result.returncode, PLACEHOLDERS["TOKEN"].sub("TOKEN", result.stdout)
