"""The admin API of a real cluster, held against its own OpenAPI document. Arguments: the binary, and how many requests
schemathesis may make up for each operation and phase."""
import pathlib
import subprocess
import sys
import tempfile

import calls
import metrics
from lab.process import ending_descendants
from testbed import Nodes

# What would take the cluster apart under the test, and what never ends: these are called with care in calls.py.
EXCLUDED = ["addMember", "removeMember", "promoteMember", "transferLeadership", "upgradeNode", "watch"]
EXCLUDED += ["demoteMember", "rotateAuthority", "rotateEncryptionKey"]


def fuzz(admin, authorization, examples):
    command = [
        pathlib.Path(sys.executable).parent / "st", "--config-file", "schemathesis.toml", "run", f"{admin}/v1/openapi.json",
        "--max-examples", str(examples), "--seed", "1", "--generation-database", "none",
        "--header", f"Authorization: {authorization}",
        "--suppress-health-check", "all", "--request-timeout", "60", "--warnings", "off",
    ]
    for operation in EXCLUDED:
        command += ["--exclude-operation-id", operation]
    return subprocess.run(command, cwd=pathlib.Path(__file__).parent, check=False).returncode


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="gwnode-api-") as folder, ending_descendants():
        nodes = Nodes(sys.argv[1], pathlib.Path(folder))
        try:
            nodes.start(1, 2, 3)
            nodes.wait()
            metrics.check(nodes)
            calls.check(nodes)
            if fuzz(nodes.admins[0], nodes.authorization, int(sys.argv[2]) if sys.argv[2:] else 15):
                raise SystemExit("schemathesis found a mismatch")
            nodes.wait()
        except BaseException:
            print(nodes.log_tails(40))
            raise
