"""How proxies are loaded, and which figures are compared."""
import argparse

BROWSER_FIELDS = {
    "User-Agent": "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0",
    "Accept": "text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,image/png,*/*;q=0.8",
    "Accept-Language": "en-GB,en;q=0.7,de;q=0.3",
    "Accept-Encoding": "gzip, deflate, br, zstd",
    "Cookie": "session=0123456789abcdef0123456789abcdef; theme=dark; consent=1; _track=GA1.2.1234567890.1700000000",
    "Referer": "http://www.example.org/a/longer/path/to/some/page.html?with=query&and=more",
    "Upgrade-Insecure-Requests": "1",
    "Sec-Fetch-Dest": "document",
    "Sec-Fetch-Mode": "navigate",
    "Sec-Fetch-Site": "same-origin",
    "Priority": "u=0, i",
}
# Name: connections, path, fields.
SCENARIOS = {
    "cpu64": (64, "/", {}),
    "browser64": (64, "/", BROWSER_FIELDS),
    "cpu512": (512, "/", {}),
    "body10k": (64, "/10k", {}),
    "file10k": (64, "/file10k", {}),
    "body1m": (16, "/1m", {}),
    "static1k": (64, "/static/1k", {}),
    "static100k": (64, "/static/100k", {}),
    "newconn": (64, "/", {"Connection": "close"}),
    "tls": (64, "/", {}),
    "tls1m": (16, "/1m", {}),
    "handshake": (64, "/", {"Connection": "close"}),
    "resumed": (64, "/", {"Connection": "close"}),
    "rush": (16, "/", {}),
    "h2": (16, "/", {}),
    "h2_1m": (16, "/1m", {}),
    "grpc": (16, "/bench.Calls/One", {"Content-Type": "application/grpc", "TE": "trailers"}),
    "tcp64": (64, "/", {}),
    "tcp_newconn": (64, "/", {"Connection": "close"}),
    "tcp1m": (16, "/1m", {}),
}
# The proxies forward these as TCP.
TCP = ["tcp64", "tcp_newconn", "tcp1m"]
TCP_PEERS = ["haproxy-tcp", "haproxy-tcp-pipes", "nginx-stream", "nginx-stream-256k"]
# Over HTTP/2, by h2load: requests at once on each connection.
STREAMS = {"h2": 32, "h2_1m": 4, "grpc": 32}
# Files that the proxy serves itself.
STATIC = ["static1k", "static100k"]
# Memory, with connections that wait.
IDLE = ["idle", "idle_h2", "idle_tcp", "idle_tls"]
# What others do meanwhile.
BESIDE = {"rush": "handshake"}
# Loaded by reader.c.
BULK = ["body1m", "static100k", "tcp1m"]
# What a program that only passes bytes on can do as well.
FLOOR_SCENARIOS = ["cpu64", "browser64", "cpu512", "body10k", "file10k"]
# Proxies that are there for these alone.
ONLY = {
    "gwnode-log": ["cpu64"],
    "gwnode-epoll-log": ["cpu64"],
    "haproxy-pipes": ["body1m"],
    "floor": FLOOR_SCENARIOS,
    "floor-epoll": FLOOR_SCENARIOS,
    "floor-splice": ["body1m"],
    "floor-calls": ["grpc"],
    "keeper": [],
    **dict.fromkeys(["gwnode-tcp", "gwnode-epoll-tcp", "haproxy-tcp", "nginx-stream"], TCP),
    **dict.fromkeys(["haproxy-tcp-pipes", "nginx-stream-256k"], ["tcp1m"]),
    **dict.fromkeys(["gwnode", "gwnode-epoll"], [name for name in SCENARIOS if name not in TCP]),
}
# They do not speak HTTP/1.1.
STREAMS_ALONE = ["keeper", "floor-calls"]
# Over TLS, which of the others nginx and HAProxy have. Only "resumed" gets tickets; all other handshakes are full ones.
SECURED = ["tls", "tls1m", "handshake", "resumed", *STREAMS]
# These are measured once their connections are open.
AFTER_HANDSHAKES = ["tls", "tls1m", *STREAMS]
# It has one call a connection to the backend, and fails some of so many.
ONLY["nginx"] = [name for name in ONLY["gwnode"] if name != "grpc"]
ONLY["haproxy"] = [name for name in ONLY["gwnode"] if name not in STATIC]
ONLY["envoy"] = ONLY["caddy"] = [name for name in ONLY["haproxy"] if name in STREAMS or name not in [*SECURED, *BESIDE]]
# Threshold name: scenario, measure, peers of which the best counts. With `_epoll` before the peer: the epoll engine.
RATIOS = {
    "cpu64_haproxy": ("cpu64", "cpu", ["haproxy"]),
    "cpu64_nginx": ("cpu64", "cpu", ["nginx"]),
    "cpu64_envoy": ("cpu64", "cpu", ["envoy"]),
    "cpu64_caddy": ("cpu64", "cpu", ["caddy"]),
    "browser64_haproxy": ("browser64", "cpu", ["haproxy"]),
    "cpu512_haproxy": ("cpu512", "cpu", ["haproxy"]),
    "body10k_haproxy": ("body10k", "cpu", ["haproxy"]),
    "file10k_haproxy": ("file10k", "cpu", ["haproxy"]),
    "body1m_best": ("body1m", "cpu", ["haproxy", "haproxy-pipes", "nginx", "envoy", "caddy"]),
    "body1m_haproxy": ("body1m", "cpu", ["haproxy"]),
    "static1k_nginx": ("static1k", "cpu", ["nginx"]),
    "static100k_nginx": ("static100k", "cpu", ["nginx"]),
    "newconn_nginx": ("newconn", "cpu", ["nginx"]),
    "tls_nginx": ("tls", "cpu", ["nginx"]),
    "tls_haproxy": ("tls", "cpu", ["haproxy"]),
    "tls1m_nginx": ("tls1m", "cpu", ["nginx"]),
    "tls1m_haproxy": ("tls1m", "cpu", ["haproxy"]),
    "handshake_nginx": ("handshake", "cpu", ["nginx"]),
    "handshake_haproxy": ("handshake", "cpu", ["haproxy"]),
    "resumed_nginx": ("resumed", "cpu", ["nginx"]),
    "resumed_haproxy": ("resumed", "cpu", ["haproxy"]),
    "p99_best": ("cpu64", "p99", ["haproxy", "nginx", "envoy", "caddy"]),
    "rush_best": ("rush", "p99", ["haproxy", "nginx"]),
    "h2_haproxy": ("h2", "cpu", ["haproxy"]),
    "h2_nginx": ("h2", "cpu", ["nginx"]),
    "h2_envoy": ("h2", "cpu", ["envoy"]),
    "h2_caddy": ("h2", "cpu", ["caddy"]),
    "h2_1m_best": ("h2_1m", "cpu", ["haproxy", "nginx", "envoy", "caddy"]),
    "grpc_haproxy": ("grpc", "cpu", ["haproxy"]),
    "grpc_envoy": ("grpc", "cpu", ["envoy"]),
    "grpc_caddy": ("grpc", "cpu", ["caddy"]),
    "rss10k_nginx": ("idle", "rss", ["nginx"]),
    "rss10k_h2_keeper": ("idle_h2", "rss", ["keeper"]),
}


def names_among(known):
    """For an option that takes some of these names."""
    def check(text):
        names = text.split(",")
        unknown = [name for name in names if name not in known]
        if unknown:
            raise argparse.ArgumentTypeError(f"there is no {', '.join(unknown)}, but {', '.join(known)}")
        return names
    return check
