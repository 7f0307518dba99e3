"""Sets up all machines at the same time from a token made beforehand, as automation does, and kills the holder."""

import re
from concurrent.futures import ThreadPoolExecutor

from lab.checks import check
from lab.waiting import wait_for
from services import VIP
from testbed import Testbed, write

INIT = f"gwnode init --address {VIP} --to 192.0.2.21:8080 --token-file token"
JOIN = "gwnode join 192.0.2.11 --token-file token"
# Without --foreground, timeout kills itself too, and the next join can start while the killed one still has its lock.
INTERRUPTED_JOINS = f"""for i in $(seq 12); do
    timeout --foreground -s KILL 0.$((RANDOM % 3))$((RANDOM % 9 + 1)) {JOIN} || true
done"""


def check_unattended_setup(testbed: Testbed) -> None:
    testbed.erase()
    token = re.findall(r"gwjoin_\S+", testbed.nodes[0].run("gwnode join-tokens generate"))[0]
    for node in testbed.nodes:
        write(node, "token", token)
    scripts = [INIT, f"{INTERRUPTED_JOINS}; {JOIN}", JOIN]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node, script: node.run(script), testbed.nodes, scripts))
    # Two joins that end together may each have missed the other, so ask again.
    wait_for("working failover", lambda: "Failover works" in testbed.nodes[2].execute(JOIN).stdout)
    for node in testbed.nodes:
        owners = node.run("stat -c %U /var/lib/gwnode/{identity,tls,tls/node.pem}").split()
        check(f"the service owns its files on {node.name} after an unattended setup", holds=owners == ["gwnode"] * 3)
    testbed.holder().run("systemctl kill --kill-who=main --signal=KILL gwnode")
    wait_for("a response after a kill", lambda: testbed.machines["client"].succeeds(f"curl -fsm 1 http://{VIP}/"))
