"""keepalived with HAProxy or nginx: Debian's settings, and what the usual tutorial adds, or else tuned."""

import signal
import socket
from pathlib import Path
from typing import TYPE_CHECKING

from databases import DATABASE_PORT, Databases
from lab.checks import CheckError
from lab.failover.haproxy import mix_sections
from lab.machines import Machine
from lab.network import VIP, addresses_of, on
from lab.process import send_signal, stop
from lab.waiting import wait_for
from runs import TUNED_SIDE
from servers import PHP_ROOT, Server
from side import Side
from website import SECOND_VIP, Backend, Website

if TYPE_CHECKING:
    import subprocess

# gwnode's lease has a real-time thread too. The kernel would kill one that exceeds keepalived's default limit of 10 ms.
TUNED_KEEPALIVED = """vrrp_version 3
    vrrp_rt_priority 10
    vrrp_rlimit_rttime 1000000"""
# After Debian's connect timeout of 5 s, a retry would come too late for the clients.
TUNED_HAPROXY = """default-server inter 1s fall 2
    retry-on all-retryable-errors
    option redispatch 1
    timeout connect 1s"""
# Loading the system's CAs for the unused HTTP client is most of HAProxy's start, which a quick keepalived can overtake.
TUNED_HAPROXY_START = "httpclient.ssl.verify none"
DEFAULT_HAPROXY = """option redispatch
    timeout connect 5s"""


def keepalived_file(website: Website, machine: Machine, tracking_script: Path, *, is_tuned: bool) -> str:
    return f"""global_defs {{
    script_user root
    {TUNED_KEEPALIVED if is_tuned else ""}
}}
vrrp_script proxy {{
    script "{tracking_script}"
    interval {1 if is_tuned else 2}
    timeout 2
}}
vrrp_instance address {{
    state {"MASTER" if machine.number == 1 else "BACKUP"}
    interface eth0
    virtual_router_id 51
    priority {200 - 50 * machine.number}
    advert_int {0.1 if is_tuned else 1}
    virtual_ipaddress {{
        {VIP}
        {f"{SECOND_VIP} dev eth1" if website.setup.second_address else ""}
    }}
    track_script {{
        proxy
    }}
}}
"""


def admin_socket(machine: Machine) -> str:
    return f"/run/{machine}-haproxy.sock"


def database_section(website: Website, kind: Databases) -> str:
    lines = ["listen database", "mode tcp", f"bind :{DATABASE_PORT}"]
    command, reply = kind.value
    if command:
        lines += ["option tcp-check", f'tcp-check send "{command}\\r\\n"', f"tcp-check expect string {reply}"]
    lines += [f"server {database.machine} {database.endpoint} check" for database in website.databases]
    return "\n    ".join(lines)


def haproxy_file(website: Website, machine: Machine, pem: Path, extra_paths: list[str], *, is_tuned: bool) -> str:
    setup = website.setup
    is_php = setup.server is Server.PHP
    protocol = "proto fcgi" if is_php else ""
    app = [
        f"server s{number} {endpoint.removeprefix('unix:')} check cookie s{number} {protocol}"
        for number, endpoint in enumerate(website.endpoints())
    ]
    if setup.sorry_server:
        app.append(f"server sorry {website.sorry.endpoint.removeprefix('unix:')} check backup {protocol}")
    if is_php:
        app.append("use-fcgi-app php")
    elif setup.http_checks:
        app.append("option httpchk GET /health")
    if setup.sticky:
        app.append("cookie SERVER insert indirect nocache")
    if setup.compression:
        app.append("compression algo gzip")
    if is_tuned:
        # HAProxy's manual warns against repeating these, and gwnode does not repeat them either.
        app.append("http-request disable-l7-retry if METH_POST")
    app_lines = "\n    ".join(app)
    return f"""global
    stats socket {admin_socket(machine)} level admin
    {f"maxconn {setup.connections}" if setup.connections else ""}
    {TUNED_HAPROXY_START if is_tuned else ""}
defaults
    mode http
    balance roundrobin
    {TUNED_HAPROXY if is_tuned else DEFAULT_HAPROXY}
    timeout client 50s
    timeout server 50s
fcgi-app php
    docroot {PHP_ROOT}
    set-param SCRIPT_FILENAME {PHP_ROOT}/index.php
    # Each idle connection would occupy a worker.
    no option keep-conn
frontend shop
    bind :80
    bind :443 ssl crt {pem} alpn h2,http/1.1
    http-request return content-type text/plain string pong if {{ path /ping {" ".join(extra_paths)} }}
    use_backend events if {{ path /events }}
    use_backend reports if {{ path /reports }}
    default_backend app
backend app
    {app_lines}
backend events
    server other {website.other.endpoint} check
backend reports
    server other {website.other.endpoint} check
{database_section(website, setup.databases) if setup.databases else ""}
{mix_sections(website.mix) if website.mix else ""}
"""


def nginx_file(website: Website, machine: Machine, extra_paths: list[str]) -> str:
    setup = website.setup
    app = [f"server {endpoint};" for endpoint in website.endpoints()]
    page = "try_files $uri /index.php;" if setup.server is Server.PHP else "proxy_pass http://app;"
    if setup.sorry_server:
        app.append(f"server {website.sorry.endpoint} backup;")
    if setup.sticky:
        app.append("hash $session;")
    cache = f"proxy_pass http://app; proxy_cache assets; proxy_cache_valid {setup.cache_seconds}s;"
    log_folder = website.share.path if setup.log_on_share else machine.disk
    kinds = ("client_body", "fastcgi", "proxy", "scgi", "uwsgi")
    return f"""daemon off;
user root;
worker_processes auto;
pid /run/{machine}-nginx.pid;
events {{
    worker_connections 768;
}}
http {{
    sendfile on;
    access_log {log_folder}/{machine}.log;
    {" ".join(f"{kind}_temp_path {machine.disk}/{kind};" for kind in kinds)}
    {f"proxy_cache_path {machine.disk}/cache keys_zone=assets:1m;" if setup.cache_seconds else ""}
    map $cookie_session $session {{
        "" $request_id;
        default $cookie_session;
    }}
    upstream app {{
        {" ".join(app)}
    }}
    server {{
        listen 80;
        listen 443 ssl;
        ssl_certificate {website.certificate.path};
        ssl_certificate_key {website.certificate.key};
        root {PHP_ROOT};
        {"add_header Set-Cookie session=$session;" if setup.sticky else ""}
        location / {{
            {page}
        }}
        location ~ ^({"|".join(["/ping", *extra_paths])})$ {{
            return 200 pong;
        }}
        location ~ \\.php$ {{
            include /etc/nginx/fastcgi.conf;
            fastcgi_pass app;
        }}
        {f"location /assets {{ {cache} }}" if setup.cache_seconds else ""}
        {f"location /static/ {{ alias {website.releases.current}/; }}" if setup.static_files else ""}
        location /events {{
            proxy_pass http://{website.other.endpoint};
            proxy_http_version 1.1;
            proxy_buffering off;
        }}
    }}
}}
"""


class PeersSide(Side):
    def __init__(self, website: Website, name: str) -> None:
        super().__init__(website)
        self.program, self.is_tuned = ("haproxy", True) if name == TUNED_SIDE else (name, False)
        self.pem = website.certificate.bundle()
        self.proxies: dict[Machine, subprocess.Popen[bytes]] = {}
        self.keepaliveds: dict[Machine, subprocess.Popen[bytes]] = {}

    def file(self, machine: Machine, program: str) -> Path:
        return self.website.folder / f"{machine}-{program}.conf"

    def write_proxy_file(self, machine: Machine, extra_paths: list[str]) -> None:
        if self.program == "nginx":
            text = nginx_file(self.website, machine, extra_paths)
        else:
            text = haproxy_file(self.website, machine, self.pem, extra_paths, is_tuned=self.is_tuned)
        self.file(machine, self.program).write_text(text)

    def install(self) -> None:
        # Tutorials look for the process by its name alone, but these machines share their table of processes.
        script = Path("/run/track-proxy")
        script.write_text(f"#!/bin/sh\nexec pgrep --ns $$ --nslist net --exact {self.program} >/dev/null\n")
        script.chmod(0o700)
        for machine in self.machines:
            self.write_proxy_file(machine, [])
            settings = keepalived_file(self.website, machine, script, is_tuned=self.is_tuned)
            self.file(machine, "keepalived").write_text(settings)
            self.start_services(machine)
        wait_for("keepalived's master", lambda: VIP in addresses_of(self.machines[0].name), interval=0.3)
        wait_for(f"keepalived and {self.program} on all machines", lambda: all(map(self.is_ready, self.machines)))

    def is_ready(self, machine: Machine) -> bool:
        log = (self.website.folder / f"{machine}.log").read_text()
        return "VRRP_Script(proxy) succeeded" in log and bool(on(machine.name, "ss -Hltn sport = 443"))

    def start_services(self, machine: Machine) -> None:
        options = ["-e", "stderr", "-c"] if self.program == "nginx" else ["-W", "-db", "-f"]
        self.proxies[machine] = self.launch(machine, self.program, *options, self.file(machine, self.program))
        if machine not in self.keepaliveds or self.keepaliveds[machine].poll() is not None:
            self.start_keepalived(machine)

    def start_keepalived(self, machine: Machine) -> None:
        options = ["--dont-fork", "--log-console", "--no-syslog", f"--use-file={self.file(machine, 'keepalived')}"]
        # The machines share /run, which a real one empties when it boots.
        for option in ("pid", "vrrp_pid", "checkers_pid", "bfd_pid"):
            pid_file = Path(f"/run/{machine}-keepalived.{option}")
            pid_file.unlink(missing_ok=True)
            options.append(f"--{option}={pid_file}")
        self.keepaliveds[machine] = self.launch(machine, "keepalived", *options)

    def stop_services(self, machine: Machine) -> None:
        stop(self.keepaliveds[machine])
        stop(self.proxies[machine])

    def proxy(self, machine: Machine) -> list[int]:
        master = self.proxies[machine]
        if master.poll() is not None:
            return []
        workers = Path(f"/proc/{master.pid}/task/{master.pid}/children").read_text().split()
        return [master.pid, *map(int, workers)]

    def reload(self, machine: Machine) -> None:
        send_signal(signal.SIGHUP if self.program == "nginx" else signal.SIGUSR2, [self.proxies[machine].pid])

    def change(self) -> None:
        for machine in self.machines:
            self.write_proxy_file(machine, ["/new"])
            # An editor syncs the file that it saves.
            self.launch(machine, "sync", self.file(machine, self.program))
            self.reload(machine)

    def drain(self, backend: Backend) -> None:
        self.set_state(backend, "maint")

    def readmit(self, backend: Backend) -> None:
        self.set_state(backend, "ready")

    def set_state(self, backend: Backend, state: str) -> None:
        """This needs HAProxy, because nginx has no such command."""
        for machine in self.machines:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.connect(admin_socket(machine))
                connection.sendall(f"set server app/s{self.website.backends.index(backend)} state {state}\n".encode())
                if error := connection.recv(1024).decode().strip():
                    raise CheckError(f"HAProxy on {machine} refuses the state {state}: {error}")

    def status(self) -> None:
        return None
