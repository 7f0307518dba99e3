"""Reads what `status` says about the machines of a site."""

from lab.waiting import wait_for

# The slowest condition would have moved the address by then.
OBSERVATION_SECONDS = 20


def status(site):
    return wait_for("a status", next(machine for machine in site.machines if machine.is_running).status)


def holder(site):
    number = status(site)["virtualAddresses"][0]["holder"]
    return next((machine for machine in site.machines if machine.number == number and machine.is_running), None)


def conditions_of(node):
    return [condition["name"] for condition in node.get("conditions", [])]


def wait_for_prediction(site, condition, impaired, tolerated):
    def is_predicted():
        current = status(site)
        found = {node["id"] for node in current["nodes"] if condition in conditions_of(node)}
        return (
            all(node["alive"] for node in current["nodes"])
            and found == {entry["node"] for entry in current["readiness"] if not entry["ready"]}
            and found == {machine.number for machine in impaired}
            and current["failover"]["toleratedFailures"] == tolerated
            and current["isHealthy"] == (not impaired)
        )

    wait_for(f"{condition} on {impaired}, and {tolerated} tolerated failures", is_predicted)
