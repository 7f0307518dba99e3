"""Loads one proxy after the other, in rounds."""
import os, re, resource, socket, ssl, subprocess, sys, tempfile

from scenarios import AFTER_HANDSHAKES, BESIDE, BULK, ONLY, SCENARIOS, SECURED, STREAMS, TCP
from server import HERE
from window import EXTRA_SECONDS, Window

LOAD_PROCESSOR = "0"
GENERATOR_ENVIRONMENT = {**os.environ, "OPENSSL_CONF": f"{HERE}/clients.cnf"}
BACKEND_CONNECTIONS = 4096
# Fewer where a process may not open so many files: gateways keep some for backends, and for themselves.
OPEN_FILES = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
IDLE_CONNECTIONS = min(10_000, max(OPEN_FILES - BACKEND_CONNECTIONS - 2048, OPEN_FILES // 4))


def wrk(proxy, scenario, seconds):
    connections, path, fields = SCENARIOS[scenario]
    headers = [part for name, value in fields.items() for part in ("-H", f"{name}: {value}")]
    secure_port = proxy.resuming_port if scenario == "resumed" else proxy.secure_port
    address = (f"https://127.0.0.1:{secure_port}" if scenario in SECURED else f"http://127.0.0.1:{proxy.port}")
    return ["taskset", "-c", LOAD_PROCESSOR, "wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "--latency", *headers,
            address + path]


def run_wrk(proxy, scenario, seconds, window):
    beside = BESIDE.get(scenario)
    other = beside and subprocess.Popen(wrk(proxy, beside, seconds), stdout=subprocess.DEVNULL, env=GENERATOR_ENVIRONMENT)
    output = run_generator(wrk(proxy, scenario, seconds), window)
    if other:
        other.wait()
    requests, p99 = read_wrk(output, f"{proxy.name} {scenario}")
    # wrk only reports totals, but it sends each request with one write call.
    return window.writes if window else requests, p99


def read_wrk(output, name):
    """Returns the number of requests and the 99th percentile of their milliseconds. Exits if a request failed."""
    bad = re.search(r"Non-2xx.*|Socket errors: connect [1-9].*", output)
    if bad:
        sys.exit(f"{name}: {bad.group(0)}")
    value, unit = re.search(r"99%\s+([\d.]+)(us|ms|s)", output).groups()
    return int(re.search(r"(\d+) requests in", output).group(1)), float(value) * {"us": 1e-3, "ms": 1, "s": 1e3}[unit]


def run_h2load(proxy, scenario, seconds, window):
    connections, path, fields = SCENARIOS[scenario]
    headers = [part for name, value in fields.items() for part in ("-H", f"{name}: {value}")]
    with tempfile.TemporaryDirectory() as folder:
        log, message = f"{folder}/log", f"{folder}/message"
        if "grpc" in scenario:
            open(message, "wb").write(bytes([0, 0, 0, 0, 16]) + b"0123456789abcdef")
            headers += ["-d", message]
        output = run_generator([
            "taskset", "-c", LOAD_PROCESSOR, "h2load", "-t1", f"-c{connections}", f"-m{STREAMS[scenario]}",
            f"-D{seconds}", f"--log-file={log}", "--groups=X25519:P-256", "--tls13-ciphers=TLS_AES_128_GCM_SHA256",
            *headers, f"https://127.0.0.1:{proxy.secure_port}{path}"], window)
        # When it began, its status, and how many microseconds it took.
        lines = [line.split() for line in open(log)]
    if "Application protocol: h2" not in output or any(line[1] != "200" for line in lines):
        sys.exit(f"{proxy.name} {scenario}: {output}")
    times = sorted(int(took) for began, _, took in lines if window.start <= (int(began) + int(took)) / 1e6 < window.end)
    return len(times), times[len(times) * 99 // 100] / 1000


def run_reader(reader, proxy, scenario, seconds):
    connections, path, _ = SCENARIOS[scenario]
    count, p99 = run_generator(
        ["taskset", "-c", LOAD_PROCESSOR, reader, str(proxy.port), path, str(connections), str(seconds)]).split()
    return int(count), float(p99)


def run_generator(command, window=None):
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=GENERATOR_ENVIRONMENT) as generator:
        if window:
            window.watch(generator.pid)
        output = generator.stdout.read()
    if generator.returncode:
        raise subprocess.CalledProcessError(generator.returncode, command, output)
    return output


def load(proxy, scenario, seconds, reader):
    """CPU microseconds a request, requests a second, p99 in milliseconds, the load generator's share of a processor."""
    window = Window(proxy.cpu_seconds, seconds) if scenario in AFTER_HANDSHAKES else None
    duration = seconds + EXTRA_SECONDS if window else seconds
    before, generator = proxy.cpu_seconds(), os.times()
    if scenario in BULK:
        requests, p99 = run_reader(reader, proxy, scenario, seconds)
    else:
        requests, p99 = (run_h2load if scenario in STREAMS else run_wrk)(proxy, scenario, duration, window)
    used, after = proxy.cpu_seconds() - before, os.times()
    if window:
        used, seconds = window.used, window.end - window.start
    share = after.children_user + after.children_system - generator.children_user - generator.children_system
    return {
        "cpu": used / max(requests, 1) * 1e6, "rps": requests / seconds, "p99": p99, "generator": share / duration}


def idle_memory(proxy, count=IDLE_CONNECTIONS):
    """Resident kilobytes with idle connections that have each had one answer."""
    connections = []
    try:
        for _ in range(count):
            connection = socket.create_connection(("127.0.0.1", proxy.port), 5)
            connection.sendall(b"GET / HTTP/1.1\r\nHost: bench\r\n\r\n")
            connection.recv(4096)
            connections.append(connection)
        return proxy.resident_kilobytes()
    finally:
        for connection in connections:
            connection.close()


def idle_tunnel(proxy):
    """The kilobytes by which the proxy grows with each idle TCP connection, which takes two descriptors."""
    before, count = proxy.resident_kilobytes(), IDLE_CONNECTIONS // 2
    return round((idle_memory(proxy, count) - before) / count, 2)


def idle_secured(proxy):
    """The kilobytes by which the proxy grows with each idle HTTPS connection that has had one answer."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ecdh_curve("X25519")
    connections = []

    def grow(count):
        for _ in range(count):
            connection = socket.create_connection(("127.0.0.1", proxy.secure_port), 5)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connections.append(context.wrap_socket(connection))
            connections[-1].sendall(b"GET / HTTP/1.1\r\nHost: bench\r\n\r\n")
            connections[-1].recv(4096)
        return proxy.resident_kilobytes()

    try:
        # The first connections also page in code and fill pools, which later ones do not.
        before, count = grow(100), IDLE_CONNECTIONS // 5
        return round((grow(count) - before) / count, 2)
    finally:
        for connection in connections:
            connection.close()


def idle_streams(proxy):
    """By how many kilobytes it grows with idle connections of HTTP/2 that have each had one answer."""
    request = bytes([0x82, 0x84, 0x86, 0x41, 5]) + b"bench"
    greeting = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0) + frame(1, 5, 1, request)
    before, connections = proxy.resident_kilobytes(), []
    try:
        for _ in range(IDLE_CONNECTIONS):
            connection = socket.create_connection(("127.0.0.1", proxy.streams_port), 5)
            connection.sendall(greeting)
            read_answer(connection.makefile("rb"))
            connection.sendall(frame(4, 1, 0))
            connections.append(connection)
        return proxy.resident_kilobytes() - before
    finally:
        for connection in connections:
            connection.close()


def frame(kind, flags, stream, content=b""):
    return len(content).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + content


def read_answer(frames):
    """Until a frame ends the first stream."""
    while True:
        head = frames.read(9)
        frames.read(int.from_bytes(head[:3], "big"))
        if head[3] <= 1 and head[4] & 1:
            return


def measure(proxies, scenarios, rounds, seconds, reader):
    """What each round gave, by proxy and scenario."""
    loads = [name for name in SCENARIOS if name in scenarios]
    runs = {(proxy, scenario): [] for proxy in proxies for scenario in loads
            if scenario in ONLY.get(proxy.name, loads) and (proxy.secure_port or BESIDE.get(scenario, scenario) not in SECURED)}
    # This comes before any load, because memory that a proxy frees after one would hide some of its growth.
    for proxy in proxies:
        if "idle_tcp" in scenarios and ONLY.get(proxy.name) == TCP:
            runs[proxy, "idle_tcp"] = [{"rss": idle_tunnel(proxy)}]
        if "idle_tls" in scenarios and proxy.name in ["gwnode", "gwnode-epoll", "nginx", "haproxy"]:
            runs[proxy, "idle_tls"] = [{"rss": idle_secured(proxy)}]
    # Whoever comes first would find the backend and the processor cold.
    if loads:
        load(proxies[0], loads[0], 1, reader)
    for number in range(rounds):
        for scenario in loads:
            for proxy in proxies:
                if (proxy, scenario) in runs:
                    runs[proxy, scenario].append(load(proxy, scenario, seconds, reader))
    for proxy in proxies:
        if "idle" in scenarios and proxy.name in ["gwnode", "gwnode-epoll", "nginx"]:
            runs[proxy, "idle"] = [{"rss": idle_memory(proxy)}]
        if "idle_h2" in scenarios and proxy.name in ["gwnode", "gwnode-epoll", "keeper"]:
            runs[proxy, "idle_h2"] = [{"rss": idle_streams(proxy)}]
    return {(proxy.name, scenario): results for (proxy, scenario), results in runs.items()}
