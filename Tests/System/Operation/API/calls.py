"""Makes every call of the OpenAPI document and holds the answers against it, with a validator that is not ours."""

import json
import time
import urllib.error
import urllib.request

import jsonschema
from lab.certificates import make_certificate
from lab.waiting import wait_for
from openapi_spec_validator import OpenAPIV31SpecValidator

NEW_MEMBER = {"name": "gw4", "raft": "127.0.0.1:3", "admin": "127.0.0.1:4", "votes": False}
REGISTRATION = {"address": "127.0.0.1:5", "ttlSeconds": 600}
PART = {"files": [{"part": "shop", "text": "{ routes: [{ path: '/shop', respond: {} }] }"}]}
QUOTA = b'rateLimits: [{ name: "plan", requests: 100, resets: "monthly", by: "consumer" }],'

# operation, path, body, header fields, status. What a call leaves behind the next ones find.
CALLS = [
    ("getDashboard", "/", None, {}, 200),
    ("getLiveness", "/livez", None, {}, 200),
    ("getReadiness", "/readyz", None, {}, 200),
    ("getMetrics", "/metrics", None, {}, 200),
    ("getDocument", "/v1/openapi.json", None, {}, 200),
    ("getVersion", "/v1/version", None, {"Authorization": "Bearer of bad news"}, 401),
    ("getVersion", "/v1/version", None, {}, 200),
    ("getNode", "/v1/node", None, {}, 200),
    ("getStatus", "/v1/status", None, {}, 200),
    ("getStatus", "/v1/status?stale", None, {}, 200),
    ("getStatus", "/v1/status?stale=yes", None, {}, 400),
    ("getHealth", "/v1/health", None, {}, 200),
    ("getLeader", "/v1/leader", None, {}, 200),
    ("listEvents", "/v1/events?after=0", None, {}, 200),
    ("listEvents", "/v1/events?after=x", None, {}, 400),
    ("getSnapshot", "/v1/snapshot", None, {}, 200),
    ("getLive", "/v1/live", None, {}, 200),
    ("watch", "/v1/stream?only=hello,status", None, {"Last-Event-ID": "1"}, 200),
    ("watch", "/v1/stream?only=all", None, {}, 400),
    ("getConfiguration", "/v1/config", None, {}, 200),
    ("getConfiguration", "/v1/config?revision=99", None, {}, 404),
    ("getDifference", "/v1/config/diff", None, {}, 404),
    ("rollBack", "/v1/config/rollback", b"", {}, 404),
    ("putConfiguration", "/v1/config?validate=only", b"{}", {}, 422),
    ("putConfiguration", "/v1/config", b"{}", {}, 422),
    ("putConfiguration", "/v1/config?name=x", "THE CONFIGURATION", {"If-Match": '"77"'}, 412),
    ("putConfiguration", "/v1/config", "THE CONFIGURATION", {"If-Match": '"1"'}, 200),
    ("putConfiguration", "/v1/config?message=new", "ANOTHER CONFIGURATION", {"If-Match": '"9", "1"'}, 200),
    ("putConfiguration", "/v1/config?validate=only", "THE CONFIGURATION", {}, 200),
    ("putConfiguration", "/v1/config", b"\xff", {}, 400),
    ("getHistory", "/v1/config/history", None, {}, 200),
    ("getDifference", "/v1/config/diff?from=1&to=2", None, {}, 200),
    ("rollBack", "/v1/config/rollback", {"revision": 1}, {}, 200),
    ("rollBack", "/v1/config/rollback", {"revision": "x"}, {}, 400),
    ("rollBack", "/v1/config/rollback", b"", {"If-Match": '"1"'}, 412),
    ("listUpstreams", "/v1/upstreams", None, {}, 200),
    ("getUpstream", "/v1/upstreams/app", None, {}, 200),
    ("getUpstream", "/v1/upstreams/aqp", None, {}, 404),
    ("listBackends", "/v1/backends", None, {}, 200),
    ("setBackendMode", "/v1/backends/app/127.0.0.1:1?confirm=true", {"mode": "draining"}, {}, 200),
    ("setBackendMode", "/v1/backends/app/127.0.0.1:1", {"mode": "enabled"}, {}, 200),
    ("setBackendMode", "/v1/backends/app/127.0.0.1:1", {"mode": "asleep"}, {}, 400),
    ("setBackendMode", "/v1/backends/app/127.0.0.1:9", {"mode": "enabled"}, {}, 404),
    ("selectBackend", "/v1/upstreams/spare/selected-backend", {"address": "127.0.0.1:6"}, {}, 200),
    ("selectBackend", "/v1/upstreams/spare/selected-backend", {"address": "six"}, {}, 400),
    ("selectBackend", "/v1/upstreams/spare/selected-backend", {"address": "127.0.0.1:9"}, {}, 404),
    ("selectBackend", "/v1/upstreams/app/selected-backend", {"address": "127.0.0.1:1"}, {}, 409),
    ("putBackend", "/v1/upstreams/app/backends/127.0.0.1:3", {"weight": 4}, {}, 200),
    ("putBackend", "/v1/upstreams/app/backends/127.0.0.1:3", b"", {}, 200),
    ("putBackend", "/v1/upstreams/app/backends/127.0.0.1:3", {"weight": 0}, {}, 400),
    ("putBackend", "/v1/upstreams/aqp/backends/127.0.0.1:3", {"weight": 4}, {}, 404),
    ("putBackend", "/v1/upstreams/app/backends/127.0.0.1:4", b"", {"If-Match": '"1"'}, 412),
    ("removeBackend", "/v1/upstreams/app/backends/127.0.0.1:3", None, {}, 200),
    ("removeBackend", "/v1/upstreams/app/backends/127.0.0.1:3", None, {}, 404),
    ("explainRequest", "/v1/explain?url=http://example.org/x&headers=X-Beta:%201%0AX-Env:%20a", None, {}, 200),
    ("explainRequest", "/v1/explain?url=http://example.org/x&consumer=acme&groups=a%0Ab&claims=%7B%7D", None, {}, 200),
    ("explainRequest", "/v1/explain?url=http://example.org/x&claims=scope", None, {}, 400),
    ("explainRequest", "/v1/explain?url=example.org", None, {}, 400),
    ("explainRequest", "/v1/explain?stale", None, {}, 400),
    ("putRouteWeight", "/v1/routes/%2Fsplit/weights/app", {"weight": 4}, {}, 200),
    ("putRouteWeight", "/v1/routes/*%20%2Fsplit/weights/app", {"weight": 5}, {}, 200),
    ("putRouteWeight", "/v1/routes/%2Fother/weights/app", {"weight": 4}, {}, 404),
    ("putRouteWeight", "/v1/routes/%2Fsplit/weights/app", {"weight": -1}, {}, 400),
    ("putRegistration", "/v1/upstreams/app/registrations/web-1", REGISTRATION, {}, 200),
    ("putRegistration", "/v1/upstreams/app/registrations/web-1", REGISTRATION, {}, 200),
    ("putRegistration", "/v1/upstreams/app/registrations/web-1", REGISTRATION | {"ttlSeconds": 4}, {}, 400),
    ("putRegistration", "/v1/upstreams/app/registrations/web-2", REGISTRATION, {}, 409),
    ("putRegistration", "/v1/upstreams/app/registrations/web-2", REGISTRATION | {"address": "127.0.0.1:1"}, {}, 409),
    ("putRegistration", "/v1/upstreams/aqp/registrations/web-1", REGISTRATION, {}, 404),
    ("listRegistrations", "/v1/upstreams/app/registrations", None, {}, 200),
    ("listRegistrations", "/v1/upstreams/aqp/registrations", None, {}, 404),
    ("getUpstream", "/v1/upstreams/app", None, {}, 200),
    ("deleteRegistration", "/v1/upstreams/app/registrations/web-1", None, {}, 200),
    ("deleteRegistration", "/v1/upstreams/app/registrations/web-1", None, {}, 404),
    ("listMembers", "/v1/members", None, {}, 200),
    ("addMember", "/v1/members/4", NEW_MEMBER, {}, 202),
    ("addMember", "/v1/members/4", NEW_MEMBER, {}, 409),
    ("addMember", "/v1/members/5", {}, {}, 400),
    ("addMember", "/v1/members/5", NEW_MEMBER | {"raft": "any text"}, {}, 400),
    ("promoteMember", "/v1/members/9/vote", b"", {}, 409),
    ("promoteMember", "/v1/members/4/vote", b"", {}, 202),
    ("demoteMember", "/v1/members/9/vote", None, {}, 409),
    ("drainMember", "/v1/members/4/drain", b"", {}, 202),
    ("undrainMember", "/v1/members/4/drain", None, {}, 202),
    ("drainMember", "/v1/members/9/drain", b"", {}, 409),
    ("undrainMember", "/v1/members/9/drain", None, {}, 409),
    ("removeMember", "/v1/members/4", None, {}, 202),
    ("removeMember", "/v1/members/9", None, {}, 409),
    ("putFiles", "/v1/config/files", PART, {}, 200),
    ("putFiles", "/v1/config/files", {"files": [{"part": "shop", "text": "{ listeners: [] }"}]}, {}, 422),
    ("listParts", "/v1/config/parts", None, {}, 200),
    ("listListeners", "/v1/listeners", None, {}, 200),
    ("listRateLimits", "/v1/rate-limits", None, {}, 200),
    ("listRequests", "/v1/requests?status=4xx,502&follow=true", None, {}, 200),
    ("listRequests", "/v1/requests?client=nobody", None, {}, 400),
    ("listRoutes", "/v1/routes", None, {}, 200),
    ("listRoutes", "/v1/routes?part=blog", None, {}, 404),
    ("getHistory", "/v1/config/history", None, {}, 200),
    ("explainFiles", "/v1/explain?url=http://example.org/shop", PART, {}, 200),
    ("removePart", "/v1/config?part=shop", None, {}, 409),
    ("removePart", "/v1/config?part=shop&confirm=true", None, {}, 200),
    ("removePart", "/v1/config?part=shop", None, {}, 404),
    ("putConsumer", "/v1/consumers/mobile", {"groups": ["partners"]}, {}, 200),
    ("putConsumer", "/v1/consumers/mobile", {"groups": ["a b"]}, {}, 400),
    ("putConsumer", "/v1/consumers/mobile", {"groups": [""]}, {}, 400),
    ("makeConsumerKey", "/v1/consumers/mobile/keys", b"", {}, 200),
    ("makeConsumerKey", "/v1/consumers/nobody/keys", b"", {}, 404),
    ("putConsumerPassword", "/v1/consumers/mobile/password", {"password": "correct horse"}, {}, 200),
    ("putConsumerPassword", "/v1/consumers/mobile/password", {"password": "short"}, {}, 400),
    ("putConsumerPassword", "/v1/consumers/nobody/password", {"password": "correct horse"}, {}, 404),
    ("importConsumers", "/v1/consumers", {"consumers": [{"name": "mobile", "keys": ["key-of-mobile"]}]}, {}, 200),
    ("importConsumers", "/v1/consumers", {"consumers": [{"name": "two words"}]}, {}, 400),
    ("importConsumers", "/v1/consumers", {"consumers": [{"name": "mobile", "passwordHash": "plain"}]}, {}, 400),
    ("listConsumers", "/v1/consumers", None, {}, 200),
    ("putConfiguration", "/v1/config", "A CONFIGURATION WITH A QUOTA", {}, 200),
    ("listQuotas", "/v1/quotas", None, {}, 200),
    ("listQuotas", "/v1/quotas?consumer=mobile", None, {}, 200),
    ("listQuotas", "/v1/quotas?consumer=nobody", None, {}, 404),
    ("resetQuota", "/v1/quotas/reset", {"consumer": "mobile", "limit": "plan"}, {}, 200),
    ("resetQuota", "/v1/quotas/reset", {"consumer": "nobody", "limit": "plan"}, {}, 404),
    ("resetQuota", "/v1/quotas/reset", {"consumer": "mobile", "limit": "other"}, {}, 404),
    ("resetQuota", "/v1/quotas/reset", {"consumer": "mobile"}, {}, 400),
    ("removeConsumerPassword", "/v1/consumers/mobile/password", None, {}, 200),
    ("removeConsumerPassword", "/v1/consumers/mobile/password", None, {}, 404),
    ("signOut", "/v1/sign-outs", {"consumer": "staff/anna"}, {}, 404),
    ("removeConsumerKey", "/v1/consumers/mobile/keys/THE_KEY", None, {}, 200),
    ("removeConsumerKey", "/v1/consumers/mobile/keys/THE_KEY", None, {}, 404),
    ("removeConsumer", "/v1/consumers/mobile", None, {}, 200),
    ("removeConsumer", "/v1/consumers/mobile", None, {}, 404),
    ("getAccess", "/v1/access", None, {}, 200),
    ("createToken", "/v1/tokens/ci", {"role": "configure", "parts": ["shop"], "ttlSeconds": 60}, {}, 200),
    ("createToken", "/v1/tokens/pulls", {"role": "preview", "parts": ["shop"]}, {}, 200),
    ("createToken", "/v1/tokens/ci", {"role": "read"}, {}, 409),
    ("createToken", "/v1/tokens/ci", {"role": "read", "parts": ["shop"]}, {}, 400),
    ("listTokens", "/v1/tokens", None, {}, 200),
    ("revokeToken", "/v1/tokens/ci", None, {}, 200),
    ("revokeToken", "/v1/tokens/ci", None, {}, 404),
    ("testNotifications", "/v1/notifications/test", None, {}, 200),
    ("purgeCache", "/v1/cache/purge", {"path": "/images"}, {}, 200),
    ("purgeCache", "/v1/cache/purge", {"path": "images"}, {}, 400),
    ("purgeCache", "/v1/cache/purge", {}, {}, 400),
    ("purgeCache", "/v1/cache/purge", {"all": True, "tag": "a"}, {}, 400),
    ("listKeys", "/v1/keys?prefix=deploy/", None, {}, 200),
    ("putKey", "/v1/keys/deploy/lock", b"alice", {"If-None-Match": "*"}, 200),
    ("putKey", "/v1/keys/deploy/lock", b"bob", {"If-None-Match": "*"}, 412),
    ("getKey", "/v1/keys/deploy/lock", None, {}, 200),
    ("getKey", "/v1/keys/deploy/none", None, {}, 404),
    ("deleteKey", "/v1/keys/deploy/lock", None, {}, 200),
    ("deleteKey", "/v1/keys/deploy/lock", None, {}, 404),
    ("holdAddresses", "/v1/node/hold", b"", {}, 409),
    ("releaseAddresses", "/v1/node/hold", None, {}, 409),
    ("upgradeNode", "/v1/node/upgrade", b"", {}, 200),
    ("transferLeadership", "/v1/leader/transfer", {"to": 0}, {}, 400),
    ("transferLeadership", "/v1/leader/transfer", {"to": 9}, {}, 409),
    ("transferLeadership", "/v1/leader/transfer", b"", {}, 202),
]


# These need TLS between the nodes, over which they share the encryption key.
CALLS_WITH_TLS = [
    ("createJoinToken", "/v1/join-tokens", {"uses": 1, "ttlSeconds": 600}, {}, 200),
    ("listJoinTokens", "/v1/join-tokens", None, {}, 200),
    ("revokeJoinToken", "/v1/join-tokens/THE_KEY", None, {}, 200),
    ("putSecret", "/v1/secrets/chat", {"value": "sesame"}, {}, 200),
    ("putSecret", "/v1/secrets/chat", {"value": ""}, {}, 400),
    ("listSecrets", "/v1/secrets", None, {}, 200),
    ("putCertificate", "/v1/certificates/shop", "A CERTIFICATE", {}, 200),
    ("restoreCertificate", "/v1/certificates/shop/restore", b"", {}, 404),
    ("renewCertificate", "/v1/acme/certificates/shop.test/renew", b"", {}, 404),
    ("putCertificate", "/v1/certificates/shop?validate=only&strict=true", "A CERTIFICATE", {}, 200),
    ("listCertificates", "/v1/certificates", None, {}, 200),
    ("getEncryptionKey", "/v1/encryption-key", None, {}, 200),
    ("exportSnapshot", "/v1/snapshot", {"passphrase": "a long passphrase"}, {}, 200),
    ("removeSecret", "/v1/secrets/chat", None, {}, 200),
    ("removeSecret", "/v1/secrets/chat", None, {}, 404),
    ("removeCertificate", "/v1/certificates/shop", None, {}, 200),
    ("rotateEncryptionKey", "/v1/encryption-key/rotate", b"", {}, 202),
]


def strict(schema):
    """The schema that knows no members but those it names: an answer with others was not described."""
    if isinstance(schema, dict):
        closed = {"additionalProperties": False} if "properties" in schema else {}
        return {key: strict(value) for key, value in schema.items()} | closed
    return [strict(value) for value in schema] if isinstance(schema, list) else schema


def send(url, method, body, fields):
    request = urllib.request.Request(url, method=method, data=body, headers=fields)
    try:
        answer = urllib.request.urlopen(request, timeout=60)
    except urllib.error.HTTPError as error:
        answer = error
    with answer:
        # A stream has no end, but a beginning.
        is_stream = answer.headers["Content-Type"] == "text/event-stream"
        return answer.status, answer.headers, answer.read1() if is_stream else answer.read()


class Caller:
    def __init__(self, admins, authorization, folder):
        self.admins, self.folder = admins, folder
        self.token = {"Authorization": authorization}
        self.document = json.loads(send(f"{admins[0]}/v1/openapi.json", "GET", None, self.token)[2])
        OpenAPIV31SpecValidator(self.document).validate()
        self.operations = {
            operation["operationId"]: (method.upper(), operation)
            for methods in self.document["paths"].values()
            for method, operation in methods.items()
        }
        self.configuration = send(f"{admins[0]}/v1/config", "GET", None, self.token)[2]
        self.count = 0
        self.key = ""

    def call(self, name, path, body, fields, expected, retries=0):
        # Each call goes to another node: any can be asked.
        url = self.admins[self.count % len(self.admins)] + path.replace("THE_KEY", self.key)
        self.count += 1
        method, operation = self.operations[name]
        if body == "A CERTIFICATE":
            body = {"pem": make_certificate(self.folder, "shop.test", "DNS:shop.test").bundle().read_text()}
        is_json = isinstance(body, dict) and "application/json" in operation["requestBody"]["content"]
        if isinstance(body, dict):
            body = json.dumps(body).encode()
        elif body == "THE CONFIGURATION":
            body = self.configuration
        elif body == "ANOTHER CONFIGURATION":
            body = self.configuration + b"// another"
        elif body == "A CONFIGURATION WITH A QUOTA":
            body = self.configuration.replace(b"routes:", QUOTA + b" routes:")
        status, headers, answer = send(url, method, body, self.token | fields)
        while status == 503 and (retries := retries - 1) >= 0:
            time.sleep(0.1)
            status, headers, answer = send(url, method, body, self.token | fields)
        assert status == expected, f"{method} {path}: {status} instead of {expected}: {answer.decode()}"
        if name in ("makeConsumerKey", "createJoinToken") and status == 200:
            self.key = json.loads(answer)["id"]
        if is_json and status in (200, 202, 400):
            self.check_request_schema(operation, json.loads(body), status, f"{method} {path}")
        described = operation["responses"][str(status)]
        kind = headers["Content-Type"]
        assert kind in described["content"], f"{method} {path}: {kind} is not described"
        assert set(described.get("headers", {})) <= set(headers), f"{method} {path}: a described field is missing"
        if kind.endswith("json"):
            schema = strict(described["content"][kind]["schema"] | {"components": self.document["components"]})
            jsonschema.Draft202012Validator(schema).validate(json.loads(answer))

    def check_request_schema(self, operation, body, status, call):
        """The document allows a body exactly if the API does not call it invalid."""
        schema = operation["requestBody"]["content"]["application/json"]["schema"]
        validator = jsonschema.Draft202012Validator(schema | {"components": self.document["components"]})
        assert validator.is_valid(body) == (status != 400), f"{call}: the schema disagrees with {status} for {body}"


def secure(nodes, caller):
    """Switches the nodes to TLS, and waits until each of them has finished."""
    caller.call("rotateAuthority", "/v1/ca/rotate", b"", {}, 202)

    def has_switched(admin):
        authority = json.loads(send(f"{admin}/v1/ca", "GET", None, caller.token)[2])
        return authority.get("certificate") and not authority.get("rotation")

    wait_for("the nodes switch to TLS", lambda: all(map(has_switched, nodes.admins)), 120)
    nodes.wait()
    caller.call("getAuthority", "/v1/ca", None, {}, 200, retries=600)


def check(nodes):
    caller = Caller(nodes.admins, nodes.authorization, nodes.folder)
    *others, transfer = CALLS
    for call in others:
        caller.call(*call)
    nodes.wait()
    leader = json.loads(nodes.get(1, "/v1/leader"))["leader"]
    caller.call(*transfer)
    # It is answered before anything has moved.
    nodes.wait(former_leader=leader)
    secure(nodes, caller)
    # A node responds with 503 while it reconnects or waits for the key.
    for call in CALLS_WITH_TLS:
        caller.call(*call, retries=600)
    # The demotion of the leader would move the address.
    follower = json.loads(nodes.get(1, "/v1/leader"))["leader"] % 3 + 1
    caller.call("demoteMember", f"/v1/members/{follower}/vote", None, {}, 202, retries=600)
    caller.call("promoteMember", f"/v1/members/{follower}/vote", b"", {}, 202, retries=600)
    # These succeed only without a quorum, which Tests/System/Failover/Network/WithoutQuorumTests.swift covers.
    need_lost_quorum = {"holdAddresses", "releaseAddresses"}
    # This needs an identity provider, which Tests/System/Operation/Browser/sign_in.py has.
    need_provider = {"signOut"}
    # These need an older and an ordered certificate, which Tests/System/Operation/Changes and Tests/Interop/ACME have.
    need_certificates = {"restoreCertificate", "renewCertificate"}
    shown = {name for name, *_, status in CALLS + CALLS_WITH_TLS if status < 300}
    shown |= {"rotateAuthority", "getAuthority", "demoteMember"}
    forgotten = set(caller.operations) - need_lost_quorum - need_provider - need_certificates - shown
    assert not forgotten, f"no call shows how {sorted(forgotten)} succeeds"
    print(f"api: {caller.count} calls of {len(caller.operations)} operations are answered as described")
