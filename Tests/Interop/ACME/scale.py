"""Three nodes get many certificates; exit 1 if the last ones cost more than twice as much as the first."""

import contextlib
import json
import os
import sys
import tempfile
import time
from pathlib import Path

from gateway import NODES, TIMEOUT, Gateway, address
from lab.checks import CheckError, check
from lab.pebble import Authority, SerialGate
from lab.ports import free_ports
from lab.waiting import wait_for

COUNT = 1000
LIFETIME = 90 * 86400


def processor_seconds(cluster: Gateway) -> float:
    """Includes threads that have ended."""
    stats = [Path(f"/proc/{process.pid}/stat").read_text() for process in cluster.processes.values()]
    return sum(int(ticks) for stat in stats for ticks in stat.rpartition(")")[2].split()[11:13]) / 100


def wait_for_certificates(cluster: Gateway, count: int) -> tuple[float, int]:
    """Returns the processor time and the number of certificates once there are `count`."""
    deadline, known = time.monotonic() + TIMEOUT, 0
    while time.monotonic() < deadline:
        issued = sum(log.read_text().count("got a certificate") for log in cluster.folder.glob("gw*.log"))
        if issued >= count:
            return processor_seconds(cluster), issued
        if issued > known:
            deadline, known = time.monotonic() + TIMEOUT, issued
        time.sleep(0.25)
    message = f"only {known} certificates were issued"
    raise CheckError(message)


def run(cluster: Gateway, authority: Authority, count: int) -> None:
    names = [f"n{number}.shop.test" for number in range(count)]
    gate = SerialGate(authority.port)
    acme = {"directory": f"https://localhost:{gate.port}/dir", "authority": str(cluster.folder / "pebble.crt")}
    cluster.write_gateway_file(acme | {"names": names, "ordersPerHour": 100_000})
    routes = [{"host": name, "respond": {}} for name in names]
    cluster.write("gateway.json5", json.loads((cluster.folder / "gateway.json5").read_text()) | {"routes": routes})
    # Reading the system's CAs for each request would hide the costs that grow with the number of certificates.
    cluster.environment = os.environ | {"SSL_CERT_FILE": acme["authority"]}
    cluster.start(*NODES)
    costs = []
    for start, end in ((count // 50, count // 5), (count * 4 // 5, count * 49 // 50)):
        first, last = wait_for_certificates(cluster, start), wait_for_certificates(cluster, end)
        costs.append((last[0] - first[0]) * 1000 / max(last[1] - first[1], 1))
        print(f"certificates {first[1]} to {last[1]}: {costs[-1]:.1f} ms of processor time each, for three nodes")
    wait_for_certificates(cluster, count)
    served = [cluster.shared(name, *NODES) for name in (names[0], names[-1])]
    check("each name has its own certificate", holds=served[0] != served[1])
    cluster.check_output("snapshot", "save", "backup", "--key-saved-separately", "--config", "gw1.json5", via=[])
    cluster.stop(2)
    started = time.monotonic()
    cluster.start(2)
    wait_for("the restarted node", lambda: cluster.certificate(2, names[-1]) == served[1], TIMEOUT)
    print(f"a restarted node serves after {time.monotonic() - started:.1f} s")
    check("each name took one order", holds=authority.orders == count)
    check("the cost stays about the same", holds=costs[1] <= 2 * costs[0])


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="gwnode-acme-") as name:
        http, https = free_ports(2)
        authority = Authority(Path(name), http, https, address(2), LIFETIME)
        with contextlib.closing(authority), Gateway(sys.argv[1], Path(name), http, https) as cluster:
            try:
                run(cluster, authority, int(sys.argv[2]) if sys.argv[2:] else COUNT)
            except CheckError as error:
                print(f"FAILED: {error}\n{cluster.log_tails()}")
                return 1
    return 0


sys.exit(main())
