"""Starts BIRD or FRR in a network namespace, with the files of cluster-configs/routed."""

import os
import subprocess
from pathlib import Path

from lab import ROOT
from lab.network import launcher
from lab.process import spawn
from lab.waiting import wait_for

EXAMPLE = ROOT / "cluster-configs/routed"
PREFIX = Path(os.environ.get("ROUTING_DAEMONS", "/")).resolve()


def start_daemon(daemon, machine, text, folder):
    """Starts "bird" or "frr" with the configuration `text`, and returns its processes."""
    folder.mkdir(exist_ok=True)
    file = folder / f"{daemon}.conf"
    file.write_text(text)
    inside = launcher(machine)
    log = folder.with_suffix(".log")
    if daemon == "bird":
        return [spawn([*inside, f"{PREFIX}/usr/sbin/bird", "-f", "-c", str(file), "-s", f"{folder}/bird.ctl"], log)]

    environment = os.environ | {"LD_LIBRARY_PATH": ":".join(map(str, PREFIX.glob("usr/lib/*/frr")))}
    processes = []
    for name in ("zebra", "bfdd", "bgpd"):
        vty = folder / f"{name}.vty"
        vty.unlink(missing_ok=True)
        options = ["-u", "root", "-g", "root", "-P", "0", "-f", "/dev/null", "-F", "datacenter", "--log", "stdout"]
        options += ["-i", f"{folder}/{name}.pid", "-z", f"{folder}/zserv", "--vty_socket", str(folder)]
        options += ["--bfdctl", f"{folder}/bfdd.sock"] if name == "bfdd" else []
        options += ["--v6-rr-semantics"] if name == "zebra" else []
        processes.append(spawn([*inside, f"{PREFIX}/usr/lib/frr/{name}", *options], log, environment))
        wait_for(f"{name} on {machine}", vty.exists)
    (folder / "vtysh.conf").touch()
    vtysh = [f"{PREFIX}/usr/bin/vtysh", "--vty_socket", folder, "--config_dir", folder, "-f", file]
    subprocess.run([*inside, *vtysh], env=environment, check=True, stdout=subprocess.DEVNULL)
    return processes


def prepare_frr(folder):
    """FRR refuses a user outside its group frrvty, and writes to /var/tmp. Only this mount namespace changes."""
    # Nothing can be mounted over a deleted file, so this one must outlast the folder for the next lab.
    group = Path("/run/group")
    group.write_text("root:x:0:\nfrrvty:x:0:root\n")
    subprocess.run(["mount", "--bind", group, "/etc/group"], check=True)
    # An unpacked package has not installed its PAM file, without which vtysh asks for a password.
    pam = Path("/run/pam.d")
    pam.mkdir(exist_ok=True)
    (pam / "frr").write_text("auth sufficient pam_permit.so\naccount sufficient pam_permit.so\n")
    subprocess.run(["mount", "--bind", pam, "/etc/pam.d"], check=True)
    if Path("/var/tmp") not in folder.parents:
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/var/tmp"], check=True)
