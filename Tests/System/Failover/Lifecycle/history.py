"""The phases of a history. Each has its own run of the clients, so that one fault cannot excuse another's failures."""

import contextlib
import time

import faults
import operations
from healing import heal
from lab.checks import CheckError
from lab.mix.excuses import Cause
from lab.mix.results import IDLE_CLIENTS, Kind


class History:
    def __init__(self, service, watch):
        self.service, self.watch, self.mix = service, watch, service.mix
        self.steps = 0
        self.repairs = []
        # The machines that have held an address in this phase, and so may have connections.
        self.owners = set()

    @contextlib.contextmanager
    def phase(self):
        service = self.service
        self.mix.start(self.steps)
        self.owners = service.holders()
        yield
        failures = self.mix.finish().failures
        service.check_exits()
        if problems := self.watch.problems + list(map(str, self.mix.excuses.unexcused(failures))):
            service.fail("\n".join([f"{len(problems)} failures have no excuse:", *problems[:20]]))
            self.watch.problems.clear()
        else:
            service.say(f"{len(failures)} excused failures")
        service.check_usage()

    @contextlib.contextmanager
    def episode(self):
        """A phase with faults, which last until its end."""
        with self.phase():
            # The manual promises less for connections that have just been opened.
            self.mix.wait_for_responses(Kind.IDLE_HTTPS, IDLE_CLIENTS)
            # With `hold`, two nodes that were apart keep an address until they hear each other.
            self.watch.allows_two = self.service.holds
            yield
            self.service.say("the causes end")
            while self.repairs:
                self.repairs.pop(0)()
            heal(self.service)
            for period in self.mix.excuses.periods:
                period.end()
            self.watch.allows_two = False

    def try_to(self, operation):
        """Returns whether the operation fits the cluster now."""
        began = time.monotonic()
        if operation(self.service) is False:
            return False
        self.steps += 1
        if not self.repairs:
            heal(self.service)
        if cause := operations.CAUSES.get(operation):
            self.mix.excuses.begin(cause, began).end()
        self.owners |= self.service.holders()
        return True

    def operate(self, *required):
        for operation in required:
            if not self.try_to(operation):
                raise CheckError(f"{operation.__name__} does not fit the cluster")

    def inject(self, fault, machine, *, is_claim_void=False):
        service = self.service
        is_tolerated = service.tolerates_a_failure() and not is_claim_void
        voters, earlier = service.voters(), set(service.affected)
        self.owners |= service.holders()
        role = "holder" if machine in self.owners else "witness" if machine.is_witness else "standby"
        service.say(f"{machine} ({role}): {fault.__name__.replace('_', ' ')}")

        service.affected.add(machine)
        began = time.monotonic()
        self.repairs.append(fault(service, machine))
        self.steps += 1
        cause = self.cause_of(fault, service.affected - earlier, voters, is_tolerated=is_tolerated)
        period = self.mix.excuses.begin(cause, began)

        if fault in faults.SILENCING:
            faults.wait_for_detection(service, machine)
        if is_tolerated:
            service.wait_until_served("`status` has said that the cluster tolerates a failure")
            if fault in faults.SILENCING and self.has_quorum(voters):
                period.end()
        service.check_status_is_honest()
        self.owners |= service.holders()

    def has_quorum(self, voters):
        """Counts for itself, so that a wrong status cannot excuse an outage."""
        sound = voters - self.service.affected
        return 2 * len(sound) > len(voters) and not all(machine.is_witness for machine in sound)

    def cause_of(self, fault, victims, voters, *, is_tolerated):
        cause = faults.CAUSES.get(fault)
        if not cause:
            return Cause.TOLERATED_FAULT
        if cause is Cause.NO_BACKENDS or self.has_quorum(voters):
            return cause if victims & self.owners else Cause.TOLERATED_FAULT
        if not (self.service.holds and is_tolerated):
            return Cause.NO_QUORUM
        if cause is Cause.HOLDER_KILLED and victims & self.owners:
            return cause
        # The survivor loses its lease before it holds alone.
        return Cause.HOLDER_SILENT
