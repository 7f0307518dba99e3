"""What the Python tests and the benchmarks share. Importing it prepares the environment that nodes inherit."""

import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]

os.environ["GWNODE_ACME_LOOPBACK_ONLY"] = "1"
# If the tests run in a pod, their nodes must not use its service account.
os.environ.pop("KUBERNETES_SERVICE_HOST", None)
# Assertions would distort what a benchmark measures.
if not Path(sys.argv[0]).resolve().is_relative_to(ROOT / "benchmarks"):
    os.environ["GWNODE_ASSERTIONS"] = "1"
