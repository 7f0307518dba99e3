"""All test suites. They start in the order of their tier, so the long ones come first.

Run Tests/catalogue after changing a name, a purpose or the folders that a suite covers.
"""

from runner.table.interop import INTEROP
from runner.table.nightly import NIGHTLY, RELEASE
from runner.table.swift import OPTIMISED, QUICK
from runner.table.system import SYSTEM

TIERS = {
    "quick": QUICK,
    "optimised": OPTIMISED,
    "system": SYSTEM,
    "nightly": NIGHTLY,
    "release": RELEASE,
    "interop": INTEROP,
}
