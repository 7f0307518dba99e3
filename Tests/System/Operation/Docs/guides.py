"""Follows the quick start, and then one guide after the other on its cluster. Needs root."""

import argparse
import sys
from pathlib import Path

import pages
from lab import ROOT
from lab.checks import CheckError
from reader import GATEWAY_FILE, Reader
from testbed import NODE_FILE, QUICK_START, Testbed, booted, write

# The suites `first-week`, `packaging`, `image` and `docs` check these pages, and `make benchmark` the last ones.
ELSEWHERE = ["quick-start.md", "first-week.md", "installation.md", "containers.md", "commands.md", "benchmarks/*"]
SAVED_NODE_FILE = "/root/.node.json5"
RESTORE_NODE = f"""if ! cmp -s {SAVED_NODE_FILE} {NODE_FILE}; then
        systemctl stop gwnode
        cp -p {SAVED_NODE_FILE} {NODE_FILE}
    fi
    systemctl start gwnode"""
MEMBERS = "gwnode status --stale --format json | jq '.nodes[] | .id, .name'"


class Baseline:
    """The cluster as the quick start leaves it. A reader can open any guide first, so each starts from here."""

    def __init__(self, testbed: Testbed) -> None:
        self.testbed, self.first = testbed, testbed.nodes[0]
        self.gateway_file = self.first.run("gwnode config show 2>/dev/null") + "\n"
        for node in testbed.nodes:
            node.run(f"cp -p {NODE_FILE} {SAVED_NODE_FILE}")
        self.members = self.first.execute(MEMBERS).stdout

    def restore(self) -> None:
        for node in self.testbed.nodes:
            write(node, GATEWAY_FILE, self.gateway_file)
            node.execute(RESTORE_NODE)
        if self.first.execute(MEMBERS).stdout != self.members:
            self.recreate()
        self.first.run(f"gwnode config apply {GATEWAY_FILE} --yes")
        self.testbed.wait_for_failover()

    def recreate(self) -> None:
        self.testbed.erase()
        reader = Reader(self.testbed)
        for step in pages.read(QUICK_START).steps:
            if step.text.startswith(("gwnode init", "gwnode join")):
                reader.take(step)


def guides_in_reading_order() -> list[Path]:
    navigation = (ROOT / "mkdocs.yml").read_text()
    guides = [path for path in pages.manual() if not any(map(path.match, ELSEWHERE))]
    return sorted(guides, key=lambda path: navigation.find(str(path.relative_to(ROOT / "docs"))))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("pages", nargs="*", help="follow only these, such as docs/traffic/routes.md")
    parser.add_argument("--show", action="store_true", help="print the output of every step")
    options = parser.parse_intermixed_args()
    paths = [ROOT / name for name in options.pages] or guides_in_reading_order()
    guides = [page for page in map(pages.read, paths) if page.steps]
    failures = 0
    with booted("guides", options.binary) as testbed:
        Reader(testbed).follow(pages.read(QUICK_START))
        baseline = Baseline(testbed)
        for page in guides:
            try:
                baseline.restore()
                Reader(testbed, shows_output=options.show).follow(page)
            except CheckError as error:
                print(f"FAILED: {error}", flush=True)
                failures += 1
                if page is not guides[-1]:
                    baseline.recreate()
    if failures:
        sys.exit(f"{failures} of {len(guides)} guides failed")


if __name__ == "__main__":
    main()
