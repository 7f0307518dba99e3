"""A machine with Debian's own kernel, in QEMU with software emulation. `.ci/install-tools vm-12` makes its files."""

import base64
import socket
import subprocess
from pathlib import Path

from lab import ROOT
from lab.checks import CheckError
from lab.network import SWITCH, on
from lab.process import run, spawn
from lab.systemd import ENVIRONMENT, TIMEOUT, Machine

IMAGE = ROOT / ".build/vm-12/root"
SHELL_PORT = 4000
# Each connection brings a script in Base64 on its first line, and then the script's input. The response is the exit
# status on its first line, and then the output. Only the lab's own network namespace reaches the port.
SHELL = """read -r script
output=$(mktemp)
bash -c "$(echo "$script" | base64 -d)" > "$output" 2>&1
echo $?
cat "$output"
rm "$output"
"""
SHELL_UNITS = {
    "lab-shell.socket": f"[Socket]\nListenStream={SHELL_PORT}\nAccept=yes\n[Install]\nWantedBy=sockets.target\n",
    "lab-shell@.service": f"""[Unit]
CollectMode=inactive-or-failed
[Service]
ExecStart=/bin/sh /etc/lab-shell
StandardInput=socket
# Background jobs outlive their script, as they do in a container.
KillMode=process
WorkingDirectory=/root
Environment={" ".join(f"{name}={value}" for name, value in ENVIRONMENT.items())}
""",
}


class VirtualMachine(Machine):
    slowdown = 15

    def __init__(self, name: str, address: str) -> None:
        super().__init__(name, address, IMAGE, router=None)
        (self.root / "etc/lab-shell").write_text(SHELL)
        for unit, text in SHELL_UNITS.items():
            (self.root / "etc/systemd/system" / unit).write_text(text)
        run("chroot", self.root, "systemctl", "enable", "lab-shell.socket")
        run("mke2fs", "-q", "-t", "ext4", "-d", self.root, self.folder / "disk", "3G")

    def power_on(self) -> None:
        port = f"to-{self.name}"
        on(None, f"ip tuntap add {port} mode tap")
        on(None, f"ip link set {port} up master {SWITCH}")
        # With -icount, the clock counts instructions, so that slow emulation causes no timeouts in the machine.
        command = f"""qemu-system-x86_64 -accel tcg -icount shift=0 -m 2G -nodefaults -display none -serial stdio
            -device virtio-rng-pci
            -kernel {IMAGE}/vmlinuz -initrd {IMAGE}/initrd.img -drive file=disk,format=raw,if=virtio
            -netdev tap,id=port,ifname={port},script=no,downscript=no
            -device virtio-net-pci,netdev=port,romfile=,mac=02:00:{socket.inet_aton(self.address).hex(":")}"""
        arguments = "root=/dev/vda rw console=ttyS0 quiet net.ifnames=0"
        self.process = spawn([*command.split(), "-append", arguments], self.folder / "console")

    def power_off(self) -> None:
        self.process.kill()
        self.process.wait()
        on(None, f"ip link delete to-{self.name}")

    def execute(self, script: str, data: bytes = b"") -> subprocess.CompletedProcess[str]:
        with socket.create_connection((self.address, SHELL_PORT), TIMEOUT) as connection:
            connection.sendall(base64.b64encode(script.encode()) + b"\n" + data)
            connection.shutdown(socket.SHUT_WR)
            status, _, output = connection.makefile(errors="replace").read().partition("\n")
        if not status:
            raise ConnectionError(f"{self.name} has closed the connection")
        return subprocess.CompletedProcess(script, int(status), output)

    def put(self, source: Path, path: str) -> None:
        if (result := self.execute(f"cat > {path}", source.read_bytes())).returncode != 0:
            raise CheckError(f"cannot write {path} on {self.name}: {result.stdout}")
