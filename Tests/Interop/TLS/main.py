"""One node with a certificate of an authority made for it, scanned by sslyze; exit 1 unless it complies."""

import subprocess
import sys
import tempfile
from pathlib import Path

from lab.certificates import make_certificate
from lab.cluster import Cluster
from lab.ports import free_port
from lab.process import serving

LEAF = ["basicConstraints=CA:FALSE", "keyUsage=digitalSignature", "extendedKeyUsage=serverAuth"]


def main(binary, folder):
    authority = make_certificate(folder, "ca", extensions=["keyUsage=critical,keyCertSign"])
    leaf = make_certificate(folder, "localhost", "DNS:localhost", days=2, extensions=LEAF, issuer=authority)
    tls = {"certificates": [leaf.files], "strictTransport": {"maximumAge": "17520h"}}
    cluster, port = Cluster(binary, folder), free_port()
    listener = {"name": "secure", "port": port, "tls": tls}
    cluster.write("gateway.json5", {"listeners": [listener], "routes": [], "upstreams": []})
    cluster.configure([{"secure": f"127.0.0.1:{port}"}], virtualAddress=None)
    sslyze = [sys.executable, "-m", "sslyze", "--mozilla_config=intermediate", "--certinfo_ca_file", authority.path]
    with serving([binary, "run", "--config", str(folder / "gw1.json5")], port, folder):
        scan = subprocess.run([*sslyze, f"localhost:{port}"], capture_output=True, text=True, timeout=300, check=False)
    if scan.returncode != 0 or "OK - Compliant" not in scan.stdout:
        sys.exit(scan.stdout + scan.stderr)
    print("TLS: complies with Mozilla's intermediate configuration, says sslyze")


with tempfile.TemporaryDirectory() as name:
    main(sys.argv[1], Path(name))
