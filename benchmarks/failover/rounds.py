"""The figures of several rounds of one fault."""
import statistics

from https import HTTPSProcess
from lab.failover.clients import one_round
from lab.failover.observer import NoSingleOwner
from lab.network import VIP


def measure(side, observer, fault, rounds, report, patience=12):
    """Puts the figures of so many rounds into `report`."""
    results, unsettled = [], 0
    former = observer.find_owner()
    for _ in range(rounds):
        inject, clients = side.inject(fault, former), HTTPSProcess(VIP)
        result = one_round(observer, inject, former, patience)
        result["https"] = clients.end(result["fault_at"])
        results.append(result)
        side.repair(fault, former)
        try:
            former = observer.find_owner()
        except NoSingleOwner as state:
            # The round never ended well: it lasts as long as it was watched.
            unsettled += 1
            result["outage"] = max(result["outage"], state.none_ms)
            result["two"] += state.two_ms
            print(f"{side.name}: {fault} repaired, {state}; begun anew", flush=True)
            former = side.begin_anew(observer)
    outages = [result["outage"] for result in results]
    report[fault] = {
        "median_ms": round(statistics.median(outages), 1), "max_ms": round(max(outages), 1),
        "failed": sum(result["failed"] for result in results),
        "two_owners_ms": round(sum(result["two"] for result in results)), "rounds": rounds,
        "not_moved": sum(not result["moved"] for result in results), "unsettled": unsettled,
        "connections_kept": round(
            sum(result["kept"] for result in results) / max(sum(result["rested"] for result in results), 1), 3)}
    figures = report[fault]
    secure = [result["https"] for result in results]
    figures["https"] = https = {
        "median_ms": round(statistics.median(one["outage"] for one in secure), 1),
        "max_ms": round(max(one["outage"] for one in secure), 1),
        "opened": sum(one["opened"] for one in secure), "failed": sum(one["failed"] for one in secure),
        "notified": round(sum(one["notified"] for one in secure) / max(sum(one["waiting"] for one in secure), 1), 3),
        "notified_max_ms": round(max(one["notified_ms"] for one in secure))}
    print(f"{side.name:16} {fault:13} {figures['median_ms']:8.1f} {figures['max_ms']:8.1f} {figures['failed']:7} "
          f"{figures['two_owners_ms']:7} {figures['connections_kept']:6.1%} | {https['median_ms']:12.1f} "
          f"{https['failed']:7} {https['notified']:9.1%} {https['notified_max_ms']:7}", flush=True)
