"""Causes random faults in a row, and checks after each that the cluster recovers and leaves nothing behind."""

import argparse
import os
import sys

from lab.failover import faults
from lab.network import enter_namespaces

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gwnode", type=os.path.abspath)
    options = faults.parse_arguments(parser)
    enter_namespaces(or_skip="random faults")
    sys.exit(faults.main(options, {}))
