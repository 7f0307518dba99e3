"""Runs cases against the node, in batches that share connections and changes of the configuration."""

import asyncio
from functools import partial

from clients import Clients
from factors import CHANGES
from findings import report
from verdicts import DECODING_ERRORS, judge

BATCH_SIZE, UPGRADE_BATCH_SIZE = 12, 30
HANG_SECONDS = 120


def batches(cases, size):
    return [cases[start : start + size] for start in range(0, len(cases), size)]


class Trials:
    def __init__(self, node, backends):
        self.node, self.backends, self.clients = node, backends, Clients(node)

    async def run_round(self, cases):
        await self.install(cases)
        for batch in batches(cases, BATCH_SIZE):
            await self.run_batch(batch, partial(self.reconfigure, cases, batch))
        await asyncio.to_thread(self.node.cluster.check_output, "cache", "purge", "--all")
        self.clients.close()
        await asyncio.to_thread(self.node.check_idle)

    async def run_upgrades(self, cases):
        for batch in batches(cases, UPGRADE_BATCH_SIZE):
            old_pid = self.node.pid
            await self.install(batch)
            await self.run_batch(batch, self.node.upgrade)
            await asyncio.to_thread(self.node.check_exit, old_pid)
        self.clients.close()
        # After an upgrade, the node keeps the channels of the handover and of the tunnels that it has taken over.
        await asyncio.to_thread(self.node.check_idle, spare_sockets=2)

    async def install(self, cases):
        self.backends.cases = {case.id: case for case in cases}
        await asyncio.to_thread(self.node.apply, cases)

    def reconfigure(self, cases, batch):
        for case in batch:
            if case.own_upstream:
                case.own_upstream += "-new"
        if removed := [case for case in batch if case.event == "remove"]:
            self.node.apply([case for case in cases if case not in removed])
        self.node.apply(cases)

    async def run_batch(self, batch, change):
        running = asyncio.gather(*map(self.run_case, batch))
        if held := [case for case in batch if case.event in CHANGES]:
            await asyncio.gather(*(case.ready_for_change.wait() for case in held))
            await asyncio.to_thread(change)
        for case in held:
            case.changed.set()
        await running
        self.node.require_running()

    async def run_case(self, case):
        try:
            await asyncio.wait_for(self.send_requests(case), HANG_SECONDS)
        except TimeoutError:
            report("the case hangs", case)
        except (AssertionError, ValueError, OSError, *DECODING_ERRORS) as error:
            report(str(error), case)
        finally:
            case.ready_for_change.set()

    async def send_requests(self, case):
        ask, etag = self.clients.ask, None
        if case.cache in ("warm", "stale") or case.source == "files":
            judge(case, first := await ask(case))
            etag = first.head.get("etag")
        rivals = [ask(case), ask(case)] if case.cache == "shared" else []
        main, *bystanders = await asyncio.gather(ask(case, is_main=True, etag=etag), *rivals)
        has_succeeded = judge(case, main)
        # A request that has ended before its moment must not let the next one meet a removed route.
        await case.hold(case.moment)
        if case.cache != "off":
            bystanders.append(await ask(case))
        for bystander in bystanders:
            judge(case, bystander)
        if case.request == "websocket":
            assert not case.mirrored, "a WebSocket was mirrored"
        elif has_succeeded and (case.mirror, case.cache) == ("on", "off") and case.is_kept and case.event != "upgrade":
            await case.at_mirror.wait()
            assert case.mirrored == 1, f"the request was mirrored {case.mirrored} times"
