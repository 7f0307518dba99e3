"""Figures beside each other, and beside their limits."""
import json, statistics, sys

from scenarios import FLOOR_SCENARIOS, RATIOS, TCP, TCP_PEERS
from server import HERE


def medians(rounds):
    return {key: statistics.median(figures[key] for figures in rounds) for key in rounds[0]}


def ratio(figures, ours, scenario, key, peers):
    """The median of the rounds' ratios, so that what the machine did between two rounds counts on neither side."""
    others = [figures[peer, scenario] for peer in peers if (peer, scenario) in figures]
    if (ours, scenario) not in figures or not others:
        return None
    best = min(others, key=lambda rounds: medians(rounds)[key])
    return round(statistics.median(own[key] / other[key] for own, other in zip(figures[ours, scenario], best)), 3)


def show(figures):
    print(f"{'':10} {'':16} {'CPU us':>8} {'req/s':>8} {'p99 ms':>8} {'load CPU':>8}")
    for (name, scenario), median in figures.items():
        if "rss" in median:
            print(f"{scenario:10} {name:16} {median['rss']:8} KB")
        else:
            print(f"{scenario:10} {name:16} {median['cpu']:8.2f} {median['rps']:8.0f} {median['p99']:8.2f} "
                  f"{median['generator']:8.2f}")


def report(figures):
    median = {run: medians(rounds) for run, rounds in figures.items()}
    show(median)
    ratios = {}
    for scenario in FLOOR_SCENARIOS:
        ratios[f"{scenario}_floor"] = ratio(figures, "gwnode", scenario, "cpu", ["floor"])
        ratios[f"{scenario}_epoll_floor"] = ratio(figures, "gwnode-epoll", scenario, "cpu", ["floor-epoll"])
        ratios[f"floor_{scenario}_haproxy"] = ratio(figures, "floor", scenario, "cpu", ["haproxy"])
        ratios[f"floor_{scenario}_epoll_haproxy"] = ratio(figures, "floor-epoll", scenario, "cpu", ["haproxy"])
    for name, measure in RATIOS.items():
        scenario, peers = name.rsplit("_", 1)
        ratios[name] = ratio(figures, "gwnode", *measure)
        ratios[f"{scenario}_epoll_{peers}"] = ratio(figures, "gwnode-epoll", *measure)
    for ours, engine in [("gwnode-tcp", ""), ("gwnode-epoll-tcp", "_epoll")]:
        for scenario in TCP:
            ratios[f"{scenario}{engine}_best"] = ratio(figures, ours, scenario, "cpu", TCP_PEERS)
        ratios[f"idle_tcp{engine}_kilobytes"] = median.get((ours, "idle_tcp"), {}).get("rss")
    for ours, engine in [("gwnode", ""), ("gwnode-epoll", "_epoll")]:
        rounds = zip(figures.get((ours, "tls"), []), figures.get((ours, "cpu64"), []))
        costs = [secured["cpu"] / plain["cpu"] for secured, plain in rounds]
        ratios[f"tls{engine}_plain"] = round(statistics.median(costs), 3) if costs else None
        ratios[f"idle_tls{engine}_kilobytes"] = median.get((ours, "idle_tls"), {}).get("rss")
    for peer in ["haproxy", "envoy"]:
        ratios[f"floor_grpc_{peer}"] = ratio(figures, "floor-calls", "grpc", "cpu", [peer])
    ratios["floor_body1m_best"] = ratio(figures, "floor-splice", *RATIOS["body1m_best"])
    # What it costs that every request is logged.
    ratios["access_log_cost"] = ratio(figures, "gwnode-log", "cpu64", "cpu", ["gwnode"])
    ratios["access_log_epoll_cost"] = ratio(figures, "gwnode-epoll-log", "cpu64", "cpu", ["gwnode-epoll"])
    thresholds = json.load(open(f"{HERE}/thresholds.json"))
    short = [name for name, limit in thresholds.items() if ratios.get(name) is not None and ratios[name] > limit]
    for name in short:
        print(f"{name}: {ratios[name]} is above {thresholds[name]}")
    print(json.dumps({
        **ratios, "loadGenerator": "wrk, one thread; reader.c for bodies of 100 KB and 1 MB; the same for all",
        "loadGeneratorShare": max((run.get("generator", 0) for run in median.values()), default=None),
        "figures": {f"{scenario}/{name}": values for (name, scenario), values in median.items()}}))
    sys.exit(1 if short else 0)
