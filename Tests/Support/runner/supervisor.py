"""Runs a shell command, and then kills all that it has left running: python -m runner.supervisor SECONDS COMMAND.

With 0 seconds there is no timeout.
"""

import os
import signal
import sys

from lab.process import ending_descendants

STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}


def supervise(seconds: float, command: str) -> int:
    # Blocked signals cannot interrupt the cleanup.
    awaited = {*STOP_SIGNALS, signal.SIGALRM, signal.SIGCHLD}
    signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    # Python ignores SIGPIPE and SIGXFSZ, and a background job ignores SIGINT. Tests must not inherit that.
    defaults = {*STOP_SIGNALS, signal.SIGPIPE, signal.SIGXFSZ}
    with ending_descendants():
        child = os.posix_spawnp("bash", ["bash", "-c", command], os.environ, setsigmask=(), setsigdef=defaults)
        while (received := signal.sigwait(awaited)) == signal.SIGCHLD:
            # Orphans are reaped at once, because tests wait for killed processes to disappear.
            while ended := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG):
                if ended.si_pid == child:
                    return ended.si_status if ended.si_code == os.CLD_EXITED else 128 + ended.si_status
    print(f"\nTimed out after {seconds:g} s." if received == signal.SIGALRM else "\nInterrupted.")
    return 128 + received


if __name__ == "__main__":
    sys.exit(supervise(float(sys.argv[1]), sys.argv[2]))
