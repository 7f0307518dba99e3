"""Runs the commands of README.md and docs/, and checks links, the pages that messages name, and the references.

Each section of a page has a cluster of its own, in namespaces of its own, so that it says all that a reader needs.
`Tests/run docs -- PAGE…` checks only these pages.
"""

import concurrent.futures
import contextlib
import functools
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import citations
import examples
import pages
import references
from lab import ROOT
from lab.checks import skip
from lab.network import bring_up, unshare
from lab.process import expect_signal
from lab.waiting import TIMEOUT
from testbed import BACKENDS, Lab

NAMESPACES = unshare(unprivileged=True)
SYSTEM_DIRECTORIES = ["/etc", "/home", "/opt", "/root", "/run", "/srv", "/usr", "/var"]

# Another test runs the commands of these pages.
ELSEWHERE = {
    "docs/start/quick-start.md": "Tests/System/Packaging/quick-start runs it on three machines",
    "docs/start/containers.md": "Tests/System/Packaging/image runs it on three machines",
}
# These commands cannot run here, for the reason given.
LEFT_OUT = {
    r"--token TOKEN": "it is for a further machine; ClusterTests restore three nodes",
    r"^gwnode address (hold|release)": "it needs real addresses and a lost quorum; NetworkTests run it",
    r"--kind cut": "it needs nodes on several machines; NetworkTests run it",
    r"^usermod ": "it needs the service's group; Tests/System/Packaging runs it",
    r"^gwnode consumers (key|password)": "it needs a consumer; Tests/System/API makes keys and passwords",
    r"^gwnode route weight": "it needs a route with a split; GatewayTests change one",
    r"--ca ": "it needs nodes with adminTls; ClusterTests run it",
    r"^curl .*/v1/stream": "it never ends; Tests/System/API reads the stream",
    r"gwnode-[\d.]+-linux": "it needs the archive; Tests/System/Packaging unpacks it",
    r"^(apt|dnf|install|systemctl|make|groupadd|scp|rm) ": "it changes the machine; Tests/System/Packaging does so",
    r"^gwnode (init|join)\b|--config [ab]/": "it needs new machines; ClusterTests and Tests/System/Packaging run it",
    r"--passphrase-file|^gwnode (secrets|certificates) (set|add|remove)": "it needs a secret; ClusterTests run it",
    r"^gwnode encryption-key (import|rotate)": "it needs an encryption key; ClusterTests run it",
    r"^(?!.*\b(gwnode|curl)\b)": "it is no command of gwnode",
}
# These commands run until they are stopped, and listen on the port given.
SERVERS = {r"^gwnode run\b": 8091, r"^gwnode proxy\b": 8080}
# These sections begin after the permanent loss of some nodes.
LOST = {"Restore a cluster": [1, 2, 3], "Recover from a lost quorum": [2, 3]}
# These commands have documented exit codes other than 0.
EXITS = {
    r"--exit-code": {0, 1},
    r"^gwnode status": {0, 1, 2},
    r"force-new-cluster --config \S+$": {1},
}


def commands_of(block: pages.Block) -> list[tuple[str, str | None]]:
    """Returns each command with the reason to skip it, if there is one."""
    reasons = [
        (command, next((why for pattern, why in LEFT_OUT.items() if re.search(pattern, command)), None))
        for command in block.commands
    ]
    # Nodes are stopped and started by the service manager's command.
    return [
        (command, None if re.match(r"systemctl (start|stop) gwnode$|export ", command) else why)
        for command, why in reasons
    ]


@contextlib.contextmanager
def ending_all() -> Iterator[None]:
    """Kills all remaining processes: a drill restarts killed nodes, and they write into their folders."""
    if os.getpid() != 1:
        sys.exit("a section needs a PID namespace of its own")
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(-1, signal.SIGKILL)
        with contextlib.suppress(ChildProcessError):
            while True:
                os.wait()


def protect_machine(scratch: str) -> None:
    """Makes the system's directories read-only in this mount namespace, because the commands run as root."""
    for directory in filter(os.path.isdir, SYSTEM_DIRECTORIES):
        if Path(scratch).is_relative_to(directory):
            continue
        subprocess.run(["mount", "--rbind", directory, directory], check=True)
        subprocess.run(["mount", "-o", "remount,bind,ro", directory], check=True)


def run_section(binary: Path, blocks: list[pages.Block]) -> None:
    """Runs inside the namespaces, and exits with a message on the first failure."""
    bring_up(None, "lo", *(f"{address.partition(':')[0]}/32" for address in BACKENDS))
    with tempfile.TemporaryDirectory() as folder, ending_all(), Lab(binary, Path(folder)) as lab:
        protect_machine(folder)
        lab.start(1, 2, 3)
        lab.wait_for_status(0)
        run_command(lab, "(cat gateway.json5; echo '// changed') | gwnode config apply -")
        run_command(lab, "echo 'anna:$apr1$salt$0123456789012345678901' > .htpasswd; echo app,8f3a61c2d7 > keys.csv")
        if lost := LOST.get(blocks[0].heading):
            run_command(lab, "gwnode snapshot save gwnode.snapshot")
            lab.stop(*lost)
            lab.erase(*lost)
        for command, why in [pair for block in blocks for pair in commands_of(block)]:
            if why is None:
                run_command(lab, command)


def run_command(lab: Lab, command: str) -> None:
    if command.startswith("systemctl"):
        if " start " in command:
            lab.start(1)
            lab.wait_for_status(0, 1, 2)
        else:
            lab.stop(1)
        return
    if port := next((port for pattern, port in SERVERS.items() if re.search(pattern, command)), None):
        serve(lab, command, port)
        return
    if "drill --kind kill" in command:
        for process in lab.processes.values():
            expect_signal(signal.SIGKILL, process.pid)
    wanted = next((codes for pattern, codes in EXITS.items() if re.search(pattern, command)), {0})
    deadline = time.monotonic() + TIMEOUT
    code, output = lab.shell(command)
    # A cluster that has just lost its leader says that it has none yet.
    while code == 2 and code not in wanted and time.monotonic() < deadline:
        time.sleep(0.05)
        code, output = lab.shell(command)
    if code not in wanted:
        sys.exit(f"`{command}` exits with {code}:\n{output}{lab.log_tails()}")


def serve(lab: Lab, command: str, port: int) -> None:
    lab.stop_all()
    process = lab.background(command, "server.log")
    deadline = time.monotonic() + TIMEOUT
    while lab.shell(f"exec 3<>/dev/tcp/127.0.0.1/{port}")[0] != 0:
        if process.poll() is not None or time.monotonic() > deadline:
            sys.exit(f"`{command}` does not serve port {port}:\n{lab.log_tails()}")
        time.sleep(0.05)
    process.terminate()
    if process.wait(TIMEOUT) != 0:
        sys.exit(f"`{command}` exits with {process.returncode} on SIGTERM:\n{lab.log_tails()}")


@functools.cache
def run_help(binary: Path, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([binary, "help", *words], capture_output=True, text=True, check=False)


def wrong_mentions(binary: Path, page: pages.Page) -> list[str]:
    """Checks that gwnode knows the commands and options that sentences mention."""
    problems = []
    for line, command in page.mentions:
        words = re.split(r"\s+", command)[1:]
        name = [word for word in words if re.fullmatch(r"[a-z][a-z-]*", word)]
        # The first one or two words name the command, and the rest are operands.
        for count in (2, 1):
            helped = run_help(binary, *name[:count])
            if helped.returncode == 0 and name:
                break
        options = [word.partition("=")[0] for word in words if word.startswith("--")]
        if name and (helped.returncode != 0 or any(option not in helped.stdout for option in options)):
            problems.append(f"{page.path}:{line}: gwnode does not know `{command}`")
    return problems


SHOWN = re.compile(r"(```sh\ngwnode help\n```\n\n```text\n)(.*?)(```\n)", re.DOTALL)


REFERENCE = "<!-- All below is written by `Tests/run docs -- --record`. -->\n"
COMMAND = re.compile(r"^  ([a-z-]+(?: [a-z-]+)?)  +[A-Z]", re.MULTILINE)
CONNECTION = re.compile(r"Connection options:\n(?:.+\n)+\n?")


def help_of(binary: Path, command: str = "") -> str:
    helped = run_help(binary, *command.split())
    helped.check_returncode()
    return helped.stdout


def reference(binary: Path, overview: str) -> str:
    """Returns the help of every command, with the connection options listed only once."""
    shared = CONNECTION.search(help_of(binary, "status"))
    if not shared:
        sys.exit("`gwnode help status` has no connection options")
    options = shared[0].strip()
    parts = [f"## Connection options\n\nMost commands accept these options.\n\n```text\n{options}\n```\n"]
    for command in COMMAND.findall(overview):
        text = help_of(binary, command).replace(options, "Connection options: see above.")
        parts.append(f"## `gwnode {command}`\n\n```text\n{text.strip()}\n```\n")
    return "\n" + "\n".join(parts)


def check_help(binary: Path, path: Path, *, record: bool = False) -> list[str]:
    """Checks that a page quotes `gwnode help` exactly."""
    text = path.read_text()
    overview = help_of(binary)
    right = SHOWN.sub(lambda match: match[1] + overview + match[3], text)
    if REFERENCE in right:
        right = right.partition(REFERENCE)[0] + REFERENCE + reference(binary, overview)
    if record:
        path.write_text(right)
    return [] if record or right == text else [f"{path}: `gwnode help` prints something else; use --record"]


def sections_of(page: pages.Page) -> dict[str, list[pages.Block]]:
    sections: dict[str, list[pages.Block]] = {}
    for block in page.blocks:
        sections.setdefault(block.heading, []).append(block)
    return sections


def wrong_words(binary: Path, page: pages.Page) -> list[str]:
    """Returns the problems that can be found without a cluster."""
    problems = wrong_mentions(binary, page) + check_help(binary, page.path)
    for line, example in page.examples.items():
        if wrong := examples.wrong_example(binary, example):
            problems.append(f"{page.path}:{line}: the example is not valid:\n{wrong}")
    return problems


def sections_to_run(name: str, page: pages.Page) -> dict[str, list[str]]:
    """Returns the path and heading of each section by its title, and prints the skipped commands."""
    if reason := ELSEWHERE.get(name):
        print(f"-- {name}: {reason}")
        return {}
    found = {}
    for heading, blocks in sections_of(page).items():
        commands = [pair for block in blocks for pair in commands_of(block)]
        for command, why in commands:
            if why and "gwnode" in command:
                print(f"-- {name}: not run: {command}: {why}")
        if any(why is None for _, why in commands):
            found[f"{name}, {heading}"] = [str(page.path), heading]
    return found


def manual() -> list[Path]:
    return sorted(path for path in ROOT.glob("docs/**/*.md") if path.parent.name != "internals")


def main(binary: Path, names: list[str]) -> None:
    paths = [ROOT / name for name in names] or [ROOT / "README.md", *manual()]
    read = {path: pages.read(path) for path in paths}
    others = [*ROOT.glob("*.md"), *ROOT.glob("docs/internals/*.md"), *ROOT.glob("cluster-configs/*/README.md")]
    problems = pages.broken_links(read | {path: pages.read(path) for path in others})
    problems += citations.check(ROOT)
    jobs: dict[str, list[str]] = {}
    for path, page in read.items():
        problems += wrong_words(binary, page)
        jobs |= sections_to_run(str(path.relative_to(ROOT)), page)
    if read.keys() & references.PAGES:
        problems += references.check(binary)
    if subprocess.run([*NAMESPACES, "true"], capture_output=True, check=False).returncode != 0:
        skip("commands of the documents", "this machine does not permit user and network namespaces")
        jobs = {}
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        runs = {title: pool.submit(run_inside, binary, section) for title, section in jobs.items()}
        problems += [f"{title}: {run.result()}" for title, run in runs.items() if run.result()]
    for problem in problems:
        print(f"FAILED: {problem}")
    if problems:
        sys.exit(1)
    print(f"Docs: passed; {len(jobs)} sections run, links hold in {len(read)} pages")


def run_inside(binary: Path, section: list[str]) -> str:
    """Returns the output of a section that failed, or an empty string."""
    words = [*NAMESPACES, sys.executable, __file__, str(binary), "--section", json.dumps(section)]
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return "" if done.returncode == 0 else done.stdout or f"exit code {done.returncode}"


if __name__ == "__main__":
    program, arguments = Path(sys.argv[1]), sys.argv[2:]
    if arguments[:1] == ["--section"]:
        page_path, title = json.loads(arguments[1])
        run_section(program, sections_of(pages.read(Path(page_path)))[title])
    elif arguments == ["--record"]:
        check_help(program, ROOT / "docs/reference/commands.md", record=True)
        sys.exit("\n".join(references.check(program, record=True)) or None)
    else:
        main(program, arguments)
