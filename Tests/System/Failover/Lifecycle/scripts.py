"""The written history, which means the same after every change, and random ones."""

import faults
import operations
from healing import heal, rejoin

CALM_STEPS, FAULTY_STEPS = 10, 15
RESTORE_SHARE, SECOND_FAULT_SHARE = 0.15, 0.4


def standby(service):
    holders = service.holders()
    return next(machine for machine in service.members if machine not in holders and not machine.is_witness)


def written_history(history):
    """The cluster has two gateways and a witness."""
    service = history.service
    (witness,) = (machine for machine in service.members if machine.is_witness)
    rejoin(service, standby(service))
    heal(service)
    with history.phase():
        history.operate(operations.add_key, operations.fail_needs, operations.transfer, operations.reload_holders)
    with history.episode():
        history.inject(faults.power_loss, witness)
        history.operate(operations.apply)
        (holder,) = service.holders()
        history.inject(faults.removed_second_address, holder)
        # With its cable back, the standby must take over in the next episode.
        history.inject(faults.cut_second_cable, standby(service))
    for fault, operation in (
        (faults.kill, operations.add_key),
        (faults.power_loss, operations.revoke_key),
        (faults.partition, operations.apply),
        (faults.pause, operations.revoke_key),
    ):
        with history.episode():
            (holder,) = service.holders()
            history.inject(fault, holder)
            history.operate(operation)
    with history.phase():
        history.operate(operations.roll_back, operations.rotate_encryption_key, operations.join, operations.remove)


def random_history(history, steps, *, has_needs):
    """Calm phases alternate with episodes in which faults and operations overlap."""
    while history.steps < steps:
        end = min(history.steps + CALM_STEPS, steps * 2 // 5 if history.steps == 0 else steps)
        with history.phase():
            if has_needs:
                history.operate(operations.fail_needs)
            while history.steps < end:
                random_operation(history, operations.WITHOUT_FAULT)
        end = min(history.steps + FAULTY_STEPS, steps)
        while history.steps < end:
            random_episode(history)
        if history.service.dice.random() < RESTORE_SHARE:
            with history.phase():
                history.operate(operations.restore)


def choose(dice, weights):
    return dice.choices(list(weights), list(weights.values()))[0]


def random_operation(history, weights):
    while not history.try_to(choose(history.service.dice, weights)):
        pass


def random_episode(history):
    service, dice = history.service, history.service.dice

    def inject(fault, *, is_claim_void=False):
        history.inject(fault, service.any_node(), is_claim_void=is_claim_void)
        for _ in range(dice.randrange(3) if service.sound else 0):
            random_operation(history, operations.ANY_TIME)

    first = choose(dice, faults.FIRST | ({} if len(service.voters()) > 1 else {faults.rolled_back_disk: 0}))
    with history.episode():
        inject(first)
        if first is not faults.rolled_back_disk and service.sound and dice.random() < SECOND_FAULT_SHARE:
            inject(choose(dice, faults.ANY_TIME), is_claim_void=first is faults.failing_backends)
