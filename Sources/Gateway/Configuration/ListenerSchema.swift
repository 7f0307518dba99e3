import Model
import Posix

extension Schema where Value == Listener {
    static let listener = object(of: httpKeys, TCPForwardingSchema.group) { listener, forwarding in
        var listener = listener
        listener.forwarding = forwarding
        return listener
    }.rule(
        at: "redirectTo", { $0.tls == nil || $0.redirectTo == nil },
        message: "a listener with tls cannot redirect", hint: "use it on a listener without tls"
    ).rule(
        at: "tls", { $0.tls == nil || $0.forwarding?.isPassthrough != true },
        message: "forwarding by server name leaves TLS to the backends",
        hint: "remove tls, or give forwardTo a single upstream"
    ).rule(
        at: "tls", { $0.forwarding == nil || $0.tls?.strictTransport == nil },
        message: "strictTransport is an HTTP header, but the listener forwards TCP", hint: "remove strictTransport"
    ).rule(
        at: "tls", { $0.forwarding == nil || $0.tls?.acme?.names.isEmpty != true },
        message: "acme needs names, because a listener with forwardTo has no routes to take them from",
        hint: "list them in acme.names")

    private static var httpKeys: SchemaFieldGroup<Listener> {
        SchemaFieldGroup(name, port, tls, redirectTo, proxyProtocolFrom, http2) {
            Listener(name: $0, port: $1, tls: $2, redirectTo: $3, proxyProtocolSources: $4, http2: $5)
        }
    }

    private static var name: SchemaField<String> {
        .required("name", .name.distinct(), "Name of the listener, used in routes, node files and messages.")
    }

    private static var port: SchemaField<UInt16> { .required("port", .port.distinct(), "TCP port of the listener.") }

    private static var tls: SchemaField<ListenerTLS?> {
        .optional(
            "tls", Schema<ListenerTLS>.listenerTLS, "Serve HTTPS, or terminate TLS for forwardTo. Default: no TLS.")
    }

    private static var redirectTo: SchemaField<String?> {
        .optional(
            "redirectTo", Schema<String>.name.reference(to: "listeners[].name", "listener"),
            "Redirect every request to HTTPS (status 308) on the listener with this name, which must have tls or "
                + "pass TLS through.")
    }

    private static var proxyProtocolFrom: SchemaField<[IPNetwork]> {
        .optional(
            "proxyProtocolFrom", .array(of: .proxyNetwork, count: 0...ClientPolicy.maximumTrustedProxies), default: [],
            "Networks of load balancers that send a PROXY header (version 1 or 2) with the client's address. "
                + "Connections from other addresses are reset. Default: no PROXY protocol.")
    }

    private static var http2: SchemaField<Bool?> {
        .optional(
            "http2", Schema<Bool>.boolean,
            "Serve HTTP/2. With tls it is negotiated by ALPN; without tls, clients need prior knowledge (h2c). "
                + "Default: true with tls, otherwise false."
        ).since(.second)
    }
}
