"""Follows the quick start. Needs root."""

import argparse
from pathlib import Path

import pages
from reader import Reader
from testbed import QUICK_START, booted
from unattended import check_unattended_setup


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--debian", type=int, default=12, help="the containers' release")
    options = parser.parse_args()
    with booted("first-week", options.binary, options.debian) as testbed:
        Reader(testbed).follow(pages.read(QUICK_START))
        check_unattended_setup(testbed)


if __name__ == "__main__":
    main()
