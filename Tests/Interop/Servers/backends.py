"""Each backend says in X-Handler whether its `open` or `protected` handler ran, and in X-Target what it was sent."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from lab.ports import free_ports
from lab.process import serving

SERVERS = Path(__file__).resolve().parent / "servers"
NAMES = ("nginx", "flask", "express", "tomcat")


def copy_with_port(source: Path, destination: Path, port: int) -> None:
    destination.write_text(source.read_text().replace("@PORT@", str(port)))


@contextlib.contextmanager
def backends(folder: Path) -> Iterator[dict[str, int]]:
    """Starts all of them, and yields their ports."""
    ports = dict(zip(NAMES, free_ports(len(NAMES)), strict=True))
    nginx, tomcat = folder / "nginx", folder / "tomcat"
    nginx.mkdir()
    copy_with_port(SERVERS / "nginx.conf", nginx / "nginx.conf", ports["nginx"])
    shutil.copytree(SERVERS / "tomcat", tomcat)
    (tomcat / "temp").mkdir()
    shutil.copy("/usr/share/tomcat10/etc/web.xml", tomcat / "conf")
    copy_with_port(SERVERS / "tomcat/conf/server.xml", tomcat / "conf/server.xml", ports["tomcat"])
    commands = {
        "nginx": ["/usr/sbin/nginx", "-e", "stderr", "-p", str(nginx), "-c", "nginx.conf"],
        "flask": ["/usr/bin/python3", str(SERVERS / "flask_app.py")],
        "express": ["node", str(SERVERS / "express_app.js")],
        "tomcat": ["/usr/share/tomcat10/bin/catalina.sh", "run"],
    }
    environment = os.environ | {"NODE_PATH": "/usr/share/nodejs", "CATALINA_BASE": str(tomcat)}
    with contextlib.ExitStack() as stack:
        for name, port in ports.items():
            stack.enter_context(serving(commands[name], port, folder / name, environment | {"PORT": str(port)}))
        yield ports
