"""Takes the manual's picture of the dashboard from the demo, with one node down.

PYTHONPATH=Tests/Support python3 Tests/System/Operation/Browser/picture.py BINARY FILE
"""

import json
import os
import signal
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from dashboard import Dashboard
from lab.browser import Browser
from lab.process import ending_descendants, serving

ADMIN_PORT = 8091
TRAFFIC_SECONDS = 75
WIDTH = 1360

with tempfile.TemporaryDirectory() as name, ending_descendants():
    folder = Path(name)
    with serving([str(Path(sys.argv[1]).resolve()), "demo"], ADMIN_PORT, folder / "demo"):
        time.sleep(TRAFFIC_SECONDS)
        with Browser(folder / "browser") as browser:
            with urllib.request.urlopen(f"http://127.0.0.1:{ADMIN_PORT}/v1/status") as response:
                leader, follower, _ = sorted(json.load(response)["nodes"], key=lambda node: node["role"] != "leader")
            browser.open(f"http://{follower['admin']}/")
            browser.size(WIDTH, 1000)
            page = Dashboard(browser, "")
            page.sees_row("Recent failed requests", "GET")
            # The tables show the mean of ten seconds, and the demo restarts a node after five.
            time.sleep(10)
            os.kill(leader["pid"], signal.SIGKILL)
            page.sees("body", f"{leader['name']} is unreachable")
            time.sleep(2)
            height = browser.run(
                "return Math.ceil(document.querySelector('[aria-label=\"Recent events\"]').offsetTop) - 1"
            )
            browser.size(WIDTH, height)
            browser.screenshot(sys.argv[2])
