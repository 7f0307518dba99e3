"""Client certificates for some hosts, rules for their names, and their end on open connections."""

import http.client
import json
import socket
import ssl

from lab.certificates import make_certificate, openssl
from lab.checks import check
from lab.ports import free_ports
from lab.waiting import wait_for

PUBLIC, ADMIN = "www.app.test", "admin.app.test"
ROUTE = {"path": "/", "respond": {"status": 200}}
VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)


def get(connection, host=ADMIN):
    """Returns the status, or 0 if the connection has ended."""
    try:
        connection.sendall(f"GET / HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
        response = http.client.HTTPResponse(connection)
        response.begin()
        response.read()
    except (ConnectionError, ssl.SSLError):
        return 0
    return response.status


def visit(gateway, context, name, host, session=None):
    """Returns the status on a new connection, whether that was resumed, and its session."""
    try:
        with gateway.connect("tls", context, session, name) as connection:
            return get(connection, host), connection.session_reused, connection.session
    except (ConnectionError, ssl.SSLError):
        return 0, False, None


def make_context(gateway, identity=None, version=ssl.TLSVersion.TLSv1_3):
    context = gateway.context(identity)
    context.check_hostname, context.maximum_version = False, version
    return context


def open_connection(gateway, identity=None, name=ADMIN, version=ssl.TLSVersion.TLSv1_3):
    """The connection is resumed, so that the gateway knows the client's chain only from the ticket."""
    context = make_context(gateway, identity, version)
    connection = gateway.connect("tls", context, visit(gateway, context, name, name)[2], name)
    assert get(connection, name) == 200
    assert connection.session_reused
    return connection


def configure(gateway, **settings):
    gateway.client_settings = settings
    route = ROUTE | {"listeners": ["tls"]}
    gateway.apply(route, *(route | {"host": host} for host in settings.get("hosts", [])))


def check_names(gateway):
    names = "URI:spiffe://example.org/ns/orders,DNS:A.Example.org,email:a+b@Example.org,URI:x:y DNS:forged.test"
    names += ",DNS:x.test/a.forged.test"
    workload = gateway.client("workload", "/", alt_names=names)
    rules = {
        "*": 200,
        "URI:spiffe://example.org/ns/orders": 200,
        "URI:spiffe://example.org/ns/order": 403,
        "URI:spiffe://example.org/ns/Orders": 403,
        "URI:spiffe://example.org/*": 200,
        "DNS:a.example.ORG": 200,
        "DNS:*.example.org": 200,
        "DNS:*.a.example.org": 403,
        "DNS:forged.test": 403,
        "DNS:*.forged.test": 403,
        "email:a+b@example.org": 200,
        "email:*@example.org, issuer:CN=issuer": 200,
        "email:*@example.org, issuer:CN=root": 403,
        "CN=issuer": 403,
    }
    gateway.apply(*(ROUTE | {"path": f"/{index}", "clientSubjects": [rule]} for index, rule in enumerate(rules)))
    for index, (rule, status) in enumerate(rules.items()):
        check(f"{rule} gives {status}", holds=gateway.status("tls", f"/{index}", identity=workload) == status)


def check_hosts(gateway, user):
    configure(gateway, mode="required", hosts=[ADMIN, "*.uncertified.test"])
    cases = [
        (None, PUBLIC, PUBLIC, 200),
        (None, PUBLIC, "app.test", 200),
        (None, None, PUBLIC, 200),
        (None, ADMIN, ADMIN, 0),
        (None, "ADMIN.app.test.", ADMIN, 0),
        (user, "ADMIN.app.test.", "admin.APP.test.:443", 200),
        (user, PUBLIC, "Admin.app.test.", 421),
        (user, PUBLIC, "a.b.uncertified.test", 421),
        (user, None, ADMIN, 421),
        (user, ADMIN, PUBLIC, 421),
    ]
    for version in VERSIONS:
        for identity, name, host, status in cases:
            actual = visit(gateway, make_context(gateway, identity, version), name, host)[0]
            check(f"{version.name}: {host} on a connection for {name} gives {status}", holds=actual == status)
        context, names = make_context(gateway, user, version), (PUBLIC, ADMIN, "a.uncertified.test")
        for first in names:
            results = [
                visit(gateway, context, name, name, visit(gateway, context, first, first)[2])[:2] for name in names
            ]
            expected = [(200, name == first) for name in names]
            check(f"{version.name}: a session of {first} resumes only there", holds=results == expected)
    for name, host, status in ((PUBLIC, ADMIN, 421), (ADMIN, PUBLIC, 421), (ADMIN, ADMIN, 200)):
        actual = gateway.status("tls", "/", "--http2", "-H", f"Host: {host}", host=name, identity=user)
        explained = gateway.cluster.execute("explain", f"https://{name}/", "-H", f"Host: {host}", "--format", "json")
        agrees = json.loads(explained.stdout)["status"] == status
        check(f"HTTP/2 and explain: {host} through {name} gives {status}", holds=actual == status and agrees)


def check_open_connections(gateway, user):
    lost = gateway.client("lost", "/CN=lost")
    configure(gateway, mode="optional", hosts=[ADMIN])
    kept, revoked = (
        [open_connection(gateway, identity, version=version) for version in VERSIONS] for identity in (user, lost)
    )
    anonymous = open_connection(gateway)
    public, misdirected = (open_connection(gateway, name=PUBLIC) for _ in range(2))

    def others_continue():
        return all(get(connection) == 200 for connection in kept) and get(public, PUBLIC) == 200

    gateway.cluster.check_output("upgrade")
    check("connections keep their host in an upgrade", holds=get(misdirected) == 421 and get(anonymous) == 200)
    assert all(get(connection) == 200 for connection in revoked)
    gateway.revoke(lost)
    check("a revocation closes idle connections", holds=not any(connection.recv(1) for connection in revoked))
    check("other clients keep theirs", holds=others_continue())
    configure(gateway, mode="required", hosts=[ADMIN])
    check(
        "a new requirement ends only that host's anonymous clients", holds=not anonymous.recv(1) and others_continue()
    )

    renewed = gateway.folder / "renewed.crt"
    openssl("req", "-x509", "-key", gateway.root.key, "-subj", "/CN=root", "-out", renewed)
    configure(gateway, mode="required", hosts=[ADMIN], authority=str(renewed))
    check("a renewed CA ends nothing", holds=others_continue())
    other = make_certificate(gateway.folder, "other", subject="/CN=root")
    configure(gateway, mode="required", hosts=[ADMIN], authority=str(other.path))
    check("a replaced CA ends its clients", holds=not kept[0].recv(1) and get(public, PUBLIC) == 200)

    configure(gateway, mode="required", hosts=[ADMIN])
    connection = open_connection(gateway, user)
    configure(gateway, mode="required", hosts=["other.test"])
    check("a host that stops asking keeps its clients", holds=get(connection) == 200)
    gateway.apply(ROUTE | {"clientSubjects": ["*"]})
    check("their certificates no longer count", holds=get(connection) == 403)


def make_list(gateway, certificate, reason, number):
    """Returns a CRL with one entry. It is a delta if that entry lifts a hold."""
    index, counter, settings = (gateway.folder / name for name in ("index", "number", "ca.cnf"))
    index.write_text("")
    counter.write_text(f"{number:02}\n")
    settings.write_text(
        f"[ca]\ndefault_ca=c\n[c]\ndatabase={index}\ncrlnumber={counter}\ndefault_md=sha256\n"
        "[delta]\ndeltaCRL=critical,DER:020101\n"
    )
    command = ["ca", "-config", settings, "-cert", gateway.issuer.path, "-keyfile", gateway.issuer.key]
    openssl(*command, "-revoke", certificate.path, "-crl_reason", reason)
    return openssl(*command, "-gencrl", "-crldays", "7", *(["-crlexts", "delta"] if reason == "removeFromCRL" else []))


def check_holds(gateway, user):
    delta = make_list(gateway, user, "removeFromCRL", 2)
    context, session = make_context(gateway, user), None
    for reason, number, status in (("certificateHold", 1, 200), ("certificateHold", 3, 0), ("keyCompromise", 1, 0)):
        lists = gateway.folder / f"{reason}{number}.crl"
        lists.write_bytes(make_list(gateway, user, reason, number) + delta)
        configure(gateway, revocationLists=str(lists))
        actual, _, session = visit(gateway, context, ADMIN, ADMIN, session)
        check(f"{reason} in list {number} with a removal in delta 2 gives {status}", holds=actual == status)


def check_unusable_lists(gateway, user):
    authority, lists = gateway.folder / "changing.crt", gateway.folder / "changing.crl"
    authority.write_bytes(gateway.root.path.read_bytes())
    lists.write_bytes(make_list(gateway, user, "removeFromCRL", 2))
    configure(gateway, mode="required", authority=str(authority), revocationLists=str(lists))
    connection = open_connection(gateway, user)
    lists.write_text("")
    make_certificate(gateway.folder, "successor").path.replace(authority)
    check("a CA is removed although the lists are unusable", holds=not connection.recv(1))


def check_changed_listeners(gateway, user):
    gateway.client_settings = {}
    listeners, ports = gateway.listeners(), free_ports(2)
    template = next(listener for listener in listeners if listener["name"] == "tls")

    def apply(*names):
        local = template | {"addresses": ["127.0.0.1"]}
        extra = [local | {"name": name, "port": port} for name, port in zip(names, ports, strict=True)]
        routes = [ROUTE | {"listeners": [names[0]]}]
        gateway.cluster.write("new.json5", {"listeners": listeners + extra, "routes": routes})
        gateway.cluster.check_output("config", "apply", "--yes", "new.json5")

    apply("a", "b")
    plain = socket.create_connection(("127.0.0.1", ports[0]), timeout=60)
    connection = make_context(gateway, user).wrap_socket(plain, server_hostname=ADMIN)
    assert get(connection) == 200
    for names in ("c", "b"), ("b", "c"):
        apply(*names)
        check("a connection gets the routes of its renamed listener", holds=get(connection) == 200)
    gateway.apply(ROUTE)
    check("it ends with that listener", holds=not connection.recv(1))


def check_passthrough(gateway):
    front = {"name": "tunnel", "port": gateway.ports["tunnel"]}
    front["forwardTo"] = {ADMIN: gateway.backend, "*": f"127.0.0.1:{gateway.ports['tls']}"}
    listeners = [front if listener["name"] == "tunnel" else listener for listener in gateway.listeners()]
    for host, expected in ((PUBLIC, [421, 421]), ("*", [200, 421]), (ADMIN, [200, 200])):
        gateway.cluster.write("new.json5", {"listeners": listeners, "routes": [ROUTE | {"host": host}]})
        gateway.cluster.check_output("config", "apply", "--yes", "new.json5")
        actual = [gateway.status("tls", "/", flag, "-H", f"Host: {ADMIN}") for flag in ("--http1.1", "--http2")]
        check(f"with a route for {host}, a host that is passed through gives {expected}", holds=actual == expected)


def check_all(gateway):
    user = gateway.client("user", "/CN=user")
    gateway.revoke()
    wait_for("a client after an empty list", lambda: gateway.status("tls", "/", identity=user) == 200)
    check_names(gateway)
    check_hosts(gateway, user)
    check_open_connections(gateway, user)
    check_holds(gateway, user)
    check_passthrough(gateway)
    check_unusable_lists(gateway, user)
    check_changed_listeners(gateway, user)
