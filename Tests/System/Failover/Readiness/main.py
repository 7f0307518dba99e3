"""Gives standbys a condition, kills the holder, and compares the result with what `status` has predicted."""

import argparse
import contextlib
import time

from lab.checks import check
from lab.network import enter_namespaces
from lab.waiting import wait_for
from predictions import OBSERVATION_SECONDS, holder, status, wait_for_prediction
from site_under_test import FAULTS, Site


def kill(machine):
    machine.kill()
    machine.wait_for_end()


def try_condition(site, condition, *, is_thorough):
    wait_for_prediction(site, condition, [], 1)
    wait_for("responses", site.is_served)
    first = wait_for("a holder", lambda: holder(site))
    # Without a condition, the standby with the lower ID would take over.
    impaired, sound = (machine for machine in site.machines if machine is not first)
    with contextlib.ExitStack() as faults:
        faults.enter_context(FAULTS[condition](impaired))
        wait_for_prediction(site, condition, [impaired], 1)
        kill(first)
        wait_for("responses from the sound standby", lambda: holder(site) is sound and site.is_served())
        faults.enter_context(FAULTS[condition](first))
        first.start()
        wait_for_prediction(site, condition, [impaired, first], 0)
        refusal = sound.execute("leader", "transfer", "--to", impaired.name)
        check(f"{condition}: a transfer is refused", holds="cannot serve clients as well" in refusal.stderr)
        if is_thorough:
            the_predicted_outage_lasts_until_the_sound_node_returns(site, sound)
            term = status(site)["term"]
            faults.enter_context(FAULTS[condition](sound))
            time.sleep(OBSERVATION_SECONDS)
            check("nothing moves if all nodes have it", holds=status(site)["term"] == term)
    wait_for_prediction(site, condition, [], 1)


def the_predicted_outage_lasts_until_the_sound_node_returns(site, sound):
    kill(sound)
    wait_for("another holder", lambda: holder(site))
    check("clients fail, as predicted", holds=not site.is_served())
    sound.start()
    wait_for("the return of the address", lambda: holder(site) is sound and site.is_served())


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("conditions", nargs="*", default=list(FAULTS), help=", ".join(FAULTS))
    parser.add_argument("--thorough", action="store_true", help="also kill the last sound node, and impair all three")
    parser.add_argument("--timing", default="cautious")
    options = parser.parse_args()
    enter_namespaces(or_skip="readiness")
    site = Site(options.binary, options.timing)
    try:
        for condition in options.conditions:
            try_condition(site, condition, is_thorough=options.thorough)
    finally:
        print(site.machines[0].execute("status", "--wide").stdout)
    for machine in site.machines:
        machine.exits.check()


if __name__ == "__main__":
    main()
