"""Tries the settings that users of HAProxy and nginx bring along, on one node with curl and openssl as clients."""

import argparse
import base64
import json
import socket
import ssl
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import client_certificates
from lab.certificates import RSA_KEY, make_certificate, openssl
from lab.checks import check
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.process import ending_descendants, run
from lab.waiting import wait_for

LISTENERS = ("plain", "redirect", "cdn", "tls", "tunnel")
LEAF = ["basicConstraints=CA:FALSE"]
PAGE = '<style>p{color:"red"}</style>\n<p>{{url}} costs ${5} \\ é</p>\n'


class Echo(BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps({name.lower(): value for name, value in self.headers.items()}).encode()
        self.send_response(200)
        self.send_header("Set-Cookie", "a=secure; Path=/x")
        self.send_header("Set-Cookie", "b=2; SECURE; httponly")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Gateway:
    def __init__(self, cluster, backend):
        self.cluster, self.folder, self.backend = cluster, cluster.folder, backend
        self.ports = dict(zip(LISTENERS, free_ports(len(LISTENERS)), strict=True))
        self.root = make_certificate(self.folder, "root")
        self.issuer = make_certificate(self.folder, "issuer", issuer=self.root)
        self.server = self.issue("ecdsa", "DNS:app.test,DNS:*.app.test")
        self.client_settings = {}
        (self.folder / "certs").mkdir()
        (self.folder / "page.html").write_text(PAGE)
        self.revoke()
        cluster.write("gateway.json5", {"listeners": self.listeners(), "routes": []})
        listen = {name: f"127.0.0.1:{port}" for name, port in self.ports.items()}
        cluster.configure([listen], accessLog={"to": "file", "path": "access.out"})
        cluster.start(1)
        cluster.wait_until_connected()

    def issue(self, name, names, folder=".", **options):
        return make_certificate(self.folder / folder, name, names, issuer=self.root, extensions=LEAF, **options)

    def client(self, name, subject, **options):
        """The client sends the intermediate certificate, which the gateway does not have."""
        made = make_certificate(self.folder, name, subject=subject, issuer=self.issuer, extensions=LEAF, **options)
        made.path.write_text(made.path.read_text() + self.issuer.path.read_text())
        return made

    def revoke(self, *certificates, by=None, is_outdated=False, after=b""):
        signer, index = by or self.issuer, self.folder / "index"
        index.write_text("")
        (self.folder / "ca.cnf").write_text(f"[ca]\ndefault_ca=c\n[c]\ndatabase={index}\ndefault_md=sha256\n")
        command = ["ca", "-config", self.folder / "ca.cnf", "-cert", signer.path, "-keyfile", signer.key]
        for certificate in certificates:
            openssl(*command, "-revoke", certificate.path)
        past = ["-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z"]
        pem = openssl(*command, "-gencrl", *(past if is_outdated else ["-crldays", "7"]))
        (new := self.folder / "new.crl").write_bytes(after + openssl("crl", "-outform", "der", data=pem))
        new.replace(self.folder / "clients.crl")

    def listeners(self):
        clients = {
            "authority": str(self.root.path),
            "mode": "optional",
            "revocationLists": f"{self.folder}/clients.crl",
        } | self.client_settings
        tls = {"certificates": [self.server.files], "certificateDirectory": f"{self.folder}/certs"}
        keys = {
            "plain": {},
            "redirect": {"redirectTo": "tls", "clients": {"trustedProxies": ["127.0.0.1"]}},
            "cdn": {"clients": {"trustedProxies": ["127.0.0.1"], "forwardedField": "header:CDN-Client"}},
            "tls": {"tls": tls | {"clientCertificates": clients}},
            "tunnel": {"tls": tls | {"alpn": ["postgresql"]}, "forwardTo": self.backend},
        }
        return [{"name": name, "port": port} | keys[name] for name, port in self.ports.items()]

    def apply(self, *routes):
        routes = [route if "respond" in route else {"upstream": self.backend} | route for route in routes]
        self.cluster.write("new.json5", {"listeners": self.listeners(), "routes": routes})
        self.cluster.check_output("config", "apply", "--yes", "new.json5")

    def curl(self, listener, path, *options, host="app.test", identity=None):
        port, scheme = self.ports[listener], "https" if listener == "tls" else "http"
        options += ("--cert", identity.path, "--key", identity.key) if identity else ()
        target = ["--noproxy", "*", "--resolve", f"{host}:{port}:127.0.0.1", f"{scheme}://{host}:{port}{path}"]
        return run("curl", "-s", "--cacert", self.root.path, *options, *target, check=False).stdout

    def status(self, *arguments, **options):
        return int(self.curl(*arguments, "-o", "/dev/null", "-w", "%{http_code}", **options))

    def connect(self, listener, context, session=None, name="app.test"):
        plain = socket.create_connection(("127.0.0.1", self.ports[listener]), timeout=60)
        return context.wrap_socket(plain, server_hostname=name, session=session)

    def context(self, identity=None):
        context = ssl.create_default_context(cafile=self.root.path)
        context.verify_flags = ssl.VERIFY_DEFAULT
        if identity:
            context.load_cert_chain(identity.path, identity.key)
        return context

    def exchange(self, context, session=None):
        """Returns the headers that the backend gets, the TLS session, and whether it was resumed."""
        with self.connect("tls", context, session) as connection:
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            response = connection.makefile("rb").read()
            return json.loads(response.partition(b"\r\n\r\n")[2]), connection.session, connection.session_reused


def check_server_certificates(gateway):
    def serves(kind, host="app.test"):
        ciphers = ["--tls-max", "1.2", "--ciphers", f"ECDHE-{kind}-AES128-GCM-SHA256"]
        return gateway.status("tls", "/", *ciphers, host=host) == 200

    gateway.apply({"path": "/"})
    check("without an RSA certificate, only ECDSA works", holds=serves("ECDSA") and not serves("RSA"))
    same = gateway.issue("same", "DNS:app.test", "certs", key=RSA_KEY)
    wait_for("a second key type from the directory", lambda: serves("RSA") and serves("ECDSA"))
    gateway.issue("exact", "DNS:a.wild.test", "certs")
    gateway.issue("wild", "DNS:*.wild.test", "certs", key=RSA_KEY)
    wait_for("a wildcard for RSA clients", lambda: serves("RSA", "a.wild.test") and serves("ECDSA", "a.wild.test"))
    same.path.unlink()
    wait_for("the end of a removed certificate", lambda: not serves("RSA"))
    (context := gateway.context()).set_alpn_protocols(["other", "postgresql"])
    with gateway.connect("tunnel", context) as connection:
        check("a TCP listener selects its protocol", holds=connection.selected_alpn_protocol() == "postgresql")


def check_subjects(gateway):
    gateway.apply({"path": "/"}, {"path": "/ops", "clientSubjects": ["OU = ops, O = Example\\, Inc", "cn=backup"]})
    subjects = {
        "/CN=backup": 200,
        "/O=Example, Inc/OU=ops/CN=anna": 200,
        "/CN=backup2": 403,
        "/CN=x,CN=backup": 403,
        "/OU=ops/CN=anna": 403,
    }
    for subject, status in subjects.items():
        identity = gateway.client("user", subject)
        check(f"{subject} gets {status}", holds=gateway.status("tls", "/ops", identity=identity) == status)
    forged = ("-H", "X-Client-Certificate-Subject: CN=backup")
    for listener, path, status in (("tls", "/ops", 403), ("plain", "/ops", 403), ("tls", "/OPS", 400)):
        check(f"{path} on {listener} needs a certificate", holds=gateway.status(listener, path, *forged) == status)
    large = gateway.client("large", "/CN=backup", key=("ec", "-pkeyopt", "ec_paramgen_curve:P-521"))
    check("P-521 works in TLS 1.2", holds=gateway.status("tls", "/ops", "--tls-max", "1.2", identity=large) == 200)


def check_forwarded_certificates(gateway):
    def encoded(certificate):
        return base64.b64encode(openssl("x509", "-in", certificate.path, "-outform", "der")).decode()

    lines = {"Client-Cert": "{clientCertificate}", "Client-Chain": "{clientCertificateChain}"}
    gateway.apply({"path": "/", "requestHeaders": {"set": lines}})
    user = gateway.client("user", "/CN=user")
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        (context := gateway.context(user)).maximum_version = version
        first, session, _ = gateway.exchange(context)
        second, _, is_resumed = gateway.exchange(context, session)
        seen = {(headers["client-cert"], headers["client-chain"]) for headers in (first, second)}
        expected = {(encoded(user), encoded(gateway.issuer))}
        check(f"{version.name}: backends get the chain, also after resumption", holds=is_resumed and seen == expected)
    forged = json.loads(gateway.curl("tls", "/", "-H", "Client-Cert: forged"))
    check("a client cannot set the header", holds=not forged.get("client-cert"))


def check_revocation(gateway):
    def is_served(identity):
        return gateway.status("tls", "/", identity=identity) == 200

    kept, lost = gateway.client("kept", "/CN=kept"), gateway.client("lost", "/CN=lost")
    session = gateway.exchange(context := gateway.context(lost))[1]
    gateway.revoke(lost)
    wait_for("a refusal", lambda: not is_served(lost))
    try:
        is_refused = not gateway.exchange(context, session)
    except (OSError, ValueError):
        is_refused = True
    check("only the revoked client is refused, even with a ticket", holds=is_refused and is_served(kept))
    gateway.revoke(lost, is_outdated=True)
    wait_for("a warning", lambda: "was due to be replaced" in gateway.cluster.run("status")[1])
    metric = f'next_update_timestamp_seconds{{file="{gateway.folder}/clients.crl"}} 1577923200'
    wait_for("the list's metric", lambda: metric in gateway.cluster.get(1, "/metrics").decode())
    check("an outdated list still applies", holds=is_served(kept) and not is_served(lost))
    outdated = (gateway.folder / "clients.crl").read_bytes()
    gateway.revoke(kept, after=outdated)
    wait_for("a refusal by the second list", lambda: not is_served(kept))
    check("a newer list of the same CA does not hide the first", holds=not is_served(lost))
    gateway.revoke()
    wait_for("a client after an empty list", lambda: is_served(kept))
    gateway.revoke(gateway.issuer, by=gateway.root)
    wait_for("a refusal of a revoked CA's clients", lambda: not is_served(kept))


def check_headers(gateway):
    edits = {
        "requestHeaders": {"remove": ["X-B3-*", "Ho*"]},
        "rewrite": {"cookies": {"secure": True, "httpOnly": True}},
    }
    gateway.apply({"path": "/"} | edits)
    sent = ["-H", "x-b3-id: 1", "-H", "X_B3_Flags: 1", "-H", "X-B3: 1", "-H", "CDN-Client: 192.0.2.7"]
    plain, cdn = (json.loads(gateway.curl(listener, "/", *sent)) for listener in ("plain", "cdn"))
    check("a final * removes headers", holds=[name for name in plain if "b3" in name] == ["x-b3"] and "host" in plain)
    addresses = (plain["x-real-ip"], cdn["x-real-ip"])
    check("only the CDN's listener trusts its header", holds=addresses == ("127.0.0.1", "192.0.2.7"))
    cookies = {line for line in gateway.curl("plain", "/", "-i").splitlines() if line.startswith("Set-Cookie")}
    expected = {"Set-Cookie: a=secure; Path=/x; Secure; HttpOnly", "Set-Cookie: b=2; SECURE; httponly"}
    check("cookies get the attributes that they lack", holds=cookies == expected)


def check_secrets(gateway):
    (gateway.folder / "secret").write_text("hunter2")
    gateway.cluster.check_output("secrets", "set", "origin", "--file", "secret")
    gateway.apply(
        {"path": "/", "match": {"headers": {"X-Key": "${secret:origin}"}}, "accessLog": {"hideQuery": ["pin"]}},
        {"path": "/", "respond": {"status": 403}},
    )
    statuses = [gateway.status("plain", "/", "-H", f"X-Key: {key}") for key in ("hunter2", "hunter", "hunter2hunter2")]
    check("only the secret matches", holds=statuses == [200, 403, 403])
    gateway.curl("plain", "/?pin=abcd", "-H", "Content-Length: x")
    gateway.curl("plain", "/?%70in=abcd&mypin=shown", "-H", "X-Key: hunter2", "-e", "http://app.test/?pin=abcd")
    log = wait_for("a log line", lambda: "shown" in (text := (gateway.folder / "access.out").read_text()) and text)
    check("the log masks the parameter", holds="abcd" not in log and log.count("in=****") == 2)
    public = log + gateway.cluster.get(1, "/metrics").decode() + gateway.cluster.run("routes", "list")[1]
    check("nothing shows the secret", holds="hunter2" not in public)


def check_local_responses(gateway):
    errors = {"503": {"body": "${file:page.html}{host}", "type": "text/html"}}
    gateway.apply(
        {"path": "/", "respond": {"status": 503}, "errors": errors}, {"path": "/challenge", "precedesRedirect": True}
    )
    check("an error page comes from a file", holds=gateway.curl("plain", "/") == f"{PAGE}app.test")
    statuses = [gateway.status("redirect", path) for path in ("/challenge", "/")]
    check("one route precedes the redirect", holds=statuses == [200, 308])
    status = gateway.status("redirect", "/", "-H", "X-Forwarded-Proto: https")
    check("a trusted proxy's client of HTTPS gets to the route", holds=status == 503)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    binary = str(parser.parse_args().binary.resolve())
    backend = ThreadingHTTPServer(("127.0.0.1", 0), Echo)
    backend.handle_error = lambda *_: None
    threading.Thread(target=backend.serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory() as name, ending_descendants():
        gateway = Gateway(Cluster(binary, Path(name)), f"127.0.0.1:{backend.server_port}")
        check_server_certificates(gateway)
        check_subjects(gateway)
        check_forwarded_certificates(gateway)
        check_revocation(gateway)
        client_certificates.check_all(gateway)
        check_headers(gateway)
        check_secrets(gateway)
        check_local_responses(gateway)


if __name__ == "__main__":
    main()
