"""Calls the service of calls.py without a pause while one of its backends is killed: killed.py LIBRARY URL."""

import contextlib
import sys
from urllib.parse import urlsplit

from callers import LIBRARIES, Callers, failure

CALLERS = 8

name, place = sys.argv[1], urlsplit(sys.argv[2]).netloc
with contextlib.closing(Callers(name, place, CALLERS)) as callers, contextlib.closing(LIBRARIES[name](place)) as killer:
    callers.wait_for_rounds()
    assert not callers.interrupted, callers.interrupted
    failure(killer, "Die", "UNAVAILABLE")
    callers.wait_for_rounds()
    # What was under way at the backend that died may have been done.
    assert len(callers.interrupted) <= CALLERS, callers.interrupted
