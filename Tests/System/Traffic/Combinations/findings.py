"""Collects what is wrong, so that one fault does not hide the others of a round."""

import collections

FAULTS = []
OUTCOMES = collections.Counter()


def report(fault, case=None):
    FAULTS.append(fault)
    print(f"WRONG {fault} {case or ''}", flush=True)
