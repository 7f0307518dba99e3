"""The programs that suites test, and the tools that they need."""

import os
import shlex
from pathlib import Path

from lab import ROOT

from runner.suite import Requirement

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


def previous_release() -> str | None:
    """Returns the program in GWNODE_RELEASED, or else the newest in ../shared/released, as a word for the shell."""
    dates = sorted(ROOT.parent.glob("shared/released/*/date"), key=Path.read_text)
    program = os.environ.get("GWNODE_RELEASED") or (dates[-1].with_name("gwnode.xz") if dates else None)
    return shlex.quote(str(program)) if program else None


AVAILABLE_RELEASE = previous_release()
LAST_RELEASE = AVAILABLE_RELEASE or '"$PWD/.build-released/gwnode"'
LAST_RELEASE_BUILD = [] if AVAILABLE_RELEASE else [Requirement(".build-released/gwnode", "build-released")]
RELEASE_CASES = ["restarts", "in-place", "one-down", "refusals"]
