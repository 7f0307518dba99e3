"""Builds the manual's site, and searches it in Chromium."""

import sys
import tempfile
from pathlib import Path

from lab import ROOT
from lab.browser import Browser
from lab.checks import check
from lab.ports import free_ports
from lab.process import ending_descendants, run, serving

# Each query must list this page among so many first ones.
EXPECTED = {
    "X-Forwarded-For": ("traffic/proxy-headers/", 1),
    '"x-forwarded-for"': ("traffic/proxy-headers/", 1),
    "X-Forw": ("traffic/proxy-headers/", 2),
    "--passphrase-file": ("operate/backup/", 3),
    "--dry-run": ("operate/changes/", 3),
    "--from": ("operate/backup/", 3),
    "init --without-quorum=hold": ("reference/commands/", 5),
    "sticky-sessions": ("traffic/load-balancing/", 1),
    "gwnode status": ("reference/commands/", 5),
    "RBAC": ("security/tokens/", 1),
}
ENTER_QUERY = """const input = document.querySelector(".md-search__input");
    input.focus();
    input.value = arguments[0];
    input.dispatchEvent(new KeyboardEvent("keyup"));"""
RESULTS = (
    'return [...document.querySelectorAll(".md-search-result__item > a:first-child")].map(a => a.pathname.slice(1))'
)


def search(browser: Browser, query: str) -> list[str]:
    browser.run(ENTER_QUERY, "")
    browser.wait(lambda: not browser.run(RESULTS), "the previous results stay")
    browser.run(ENTER_QUERY, query)
    return browser.wait(lambda: browser.run(RESULTS), f"{query} finds nothing")


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, ending_descendants():
        site, (port,) = Path(folder, "site"), free_ports(1)
        run(ROOT / ".build/mkdocs/bin/mkdocs", "build", "--config-file", ROOT / "mkdocs.yml", "--site-dir", site)
        server = [sys.executable, "-m", "http.server", "--bind", "127.0.0.1", str(port)]
        with serving(server, port, site), Browser(Path(folder, "browser")) as browser:
            browser.open(f"http://127.0.0.1:{port}/")
            for query, (page, count) in EXPECTED.items():
                first = search(browser, query)[:count]
                check(f"{query} finds {page} in {first}", holds=page in first)


if __name__ == "__main__":
    main()
