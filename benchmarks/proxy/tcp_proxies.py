"""The proxies that forward TCP connections to the HTTP backend, without looking at the bytes."""

import json
import os

from server import PROXY_PROCESSOR, Server, free_port

STREAM_MODULE = "/usr/lib/nginx/modules/ngx_stream_module.so"


def start_gwnode_tcp(parent: str, backend: int, binary: str, engine: str) -> Server:
    name = "gwnode-epoll-tcp" if engine == "epoll" else "gwnode-tcp"
    directory = f"{parent}/{name}"
    os.mkdir(directory)
    port, raft, admin = free_port(), f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
    node = {
        "cluster": "bench",
        "node": {"id": 1, "name": "gw1"},
        "dataDirectory": "data",
        "workers": 1,
        "engine": engine,
        "listen": {"tcp": f"127.0.0.1:{port}"},
        "admin": admin,
        "gatewayFile": "gateway.json5",
        "peers": [{"id": 1, "name": "gw1", "raft": raft, "admin": admin}],
    }
    gateway = {"listeners": [{"name": "tcp", "port": port, "forwardTo": f"127.0.0.1:{backend}"}]}
    for file, content in [("gw1.json5", node), ("gateway.json5", gateway)]:
        with open(f"{directory}/{file}", "w") as output:
            json.dump(content, output)
    return Server(name, port, PROXY_PROCESSOR, [binary, "run", "--config", f"{directory}/gw1.json5"])


def start_nginx_stream(directory: str, backend: int, name: str, buffer: str) -> Server:
    """nginx cannot splice. `buffer` is the most that it copies at once."""
    port = free_port()
    with open(f"{directory}/{name}.conf", "w") as output:
        output.write(
            f"load_module {STREAM_MODULE};\n"
            f"daemon off; worker_processes 1; worker_rlimit_nofile 20000; pid {directory}/{name}.pid;\n"
            f"error_log {directory}/{name}.log;\nevents {{ worker_connections 16384; }}\n"
            f"stream {{ server {{ listen 127.0.0.1:{port} backlog=4096; proxy_buffer_size {buffer}; "
            f"proxy_pass 127.0.0.1:{backend}; }} }}\n"
        )
    return Server(name, port, PROXY_PROCESSOR, ["nginx", "-c", f"{directory}/{name}.conf"])


def start_haproxy_tcp(directory: str, backend: int, name: str, pipe_bytes: int | None) -> Server:
    """HAProxy splices responses through pipes of `pipe_bytes`, and copies them if that is None."""
    port = free_port()
    pipes = f"  maxpipes 256\n  tune.pipesize {pipe_bytes}\n" if pipe_bytes else ""
    splicing = "  option splice-response\n" if pipe_bytes else ""
    with open(f"{directory}/{name}.cfg", "w") as output:
        output.write(
            f"global\n  nbthread 1\n  maxconn 8000\n{pipes}"
            f"defaults\n  mode tcp\n  timeout connect 5s\n  timeout client 600s\n  timeout server 600s\n{splicing}"
            f"listen l\n  bind 127.0.0.1:{port} backlog 4096\n  server s 127.0.0.1:{backend} check\n"
        )
    return Server(name, port, PROXY_PROCESSOR, ["haproxy", "-db", "-f", f"{directory}/{name}.cfg"])


def start_tcp_proxies(directory: str, backend: int, gwnode: str, peers: list[str]) -> list[Server]:
    """Each peer runs with its defaults, and again with the settings that suit bulk data best."""
    proxies = [start_gwnode_tcp(directory, backend, gwnode, engine) for engine in ["auto", "epoll"]]
    if "haproxy" in peers:
        proxies.append(start_haproxy_tcp(directory, backend, "haproxy-tcp", None))
        proxies.append(start_haproxy_tcp(directory, backend, "haproxy-tcp-pipes", 1 << 20))
    if "nginx" in peers and os.path.exists(STREAM_MODULE):
        proxies.append(start_nginx_stream(directory, backend, "nginx-stream", "16k"))
        proxies.append(start_nginx_stream(directory, backend, "nginx-stream-256k", "256k"))
    elif "nginx" in peers:
        print("nginx-stream: skipped, there is no stream module (Debian: libnginx-mod-stream)")
    return proxies
