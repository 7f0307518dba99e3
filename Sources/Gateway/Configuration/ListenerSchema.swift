import HTTP
import Model
import Posix
import TLS

extension Schema where Value == Listener {
    static let listener = object(of: httpKeys, TCPForwardingSchema.group) { listener, forwarding in
        var listener = listener
        listener.forwarding = forwarding
        return listener
    }.rule(
        at: "redirectTo", { $0.tls == nil || $0.redirectTo == nil },
        message: "a listener with tls cannot redirect", hint: "use it on a listener without tls"
    ).rule(
        at: "redirectCertifiedTo", { $0.redirectCertifiedTo == nil || $0.tls == nil && $0.redirectTo == nil },
        message: "cannot be combined with tls or redirectTo", hint: "remove one of them"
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
        hint: "list them in acme.names"
    ).rule(
        at: "tls", { $0.forwarding == nil || $0.tls?.settings.clientCertificates?.hosts.isEmpty != false },
        message:
            "with clientCertificates.hosts, clients could reach forwardTo under another name without a certificate",
        hint: "remove hosts"
    ).rule(
        at: "ipv6", { $0.servesIPv6 || $0.addresses.isEmpty }, message: "has no effect with addresses",
        hint: "remove it, and list only IPv4 addresses"
    ).rule(
        at: "tls", { $0.forwarding != nil || $0.tls?.settings.forwardedProtocols.isEmpty != false },
        message: "alpn is for listeners with forwardTo", hint: "remove it; http2 chooses the versions of HTTP")

    private static var httpKeys: SchemaFieldGroup<Listener> {
        SchemaFieldGroup(
            name, port, addresses, tls, redirectTo, proxyProtocolFrom, http2, clients, ipv6, redirectCertifiedTo
        ) {
            var listener = Listener(
                name: $0, port: $1.lowerBound, tls: $3, redirectTo: $4, proxyProtocolSources: $5, http2: $6)
            (listener.ports, listener.addresses, listener.proxies) = ($1, $2, $7)
            (listener.servesIPv6, listener.redirectCertifiedTo) = ($8, $9)
            return listener
        }
    }

    private static var name: SchemaField<String> {
        .required(
            "name", .name.distinct(), parts: .refused, "Name of the listener, used in routes, node files and messages.")
    }

    private static var port: SchemaField<ClosedRange<UInt16>> {
        .required("port", .ports, parts: .refused, "TCP port of the listener, or a range of them.")
    }

    private static var ipv6: SchemaField<Bool> {
        .optional(
            "ipv6", .boolean, default: true, parts: .refused,
            "Serve IPv6 too. If false, the port stays closed on IPv6 addresses that no node file names in `listen`."
        ).example("false")
    }

    private static var addresses: SchemaField<[IPAddress]> {
        .optional(
            "addresses", .array(of: .hostAddress.distinct(), count: 1...GatewayConfiguration.Limit.virtualAddresses),
            default: [], parts: .refused,
            "The only addresses on which to serve the listener. Other listeners can use its port on other addresses. "
                + "Default: the virtual addresses and all addresses of each node."
        ).example("[\"192.0.2.10\"]")
    }

    private static var tls: SchemaField<ListenerTLS?> {
        .optional(
            "tls", Schema<ListenerTLS>.listenerTLS, parts: .refused,
            "Serve HTTPS, or terminate TLS for forwardTo. Default: no TLS.")
    }

    private static var redirectTo: SchemaField<String?> {
        .optional(
            "redirectTo", Schema<String>.name.reference(to: "listeners[].name", "listener"), parts: .refused,
            "Redirect requests to HTTPS (status 308) on the listener with this name, which must have tls or "
                + "pass TLS through. A route with precedesRedirect is served instead.")
    }

    private static var redirectCertifiedTo: SchemaField<String?> {
        .optional(
            "redirectCertifiedTo", Schema<String>.name.reference(to: "listeners[].name", "listener"), parts: .refused,
            "Like redirectTo, but only for the hosts that a certificate of that listener covers. Other hosts and IP "
                + "addresses are served without TLS."
        )
    }

    private static var proxyProtocolFrom: SchemaField<[IPNetwork]> {
        .optional(
            "proxyProtocolFrom", .array(of: .proxyNetwork, count: 0...ClientPolicy.maximumTrustedProxies), default: [],
            parts: .refused,
            "Networks of load balancers that send a PROXY header (version 1 or 2) with the client's address. "
                + "Connections from other addresses are reset. Default: no PROXY protocol.")
    }

    private static var clients: SchemaField<TrustedProxies?> {
        .optional(
            "clients", Schema<TrustedProxies>.listenerClients, parts: .refused,
            "The proxies to trust on this listener, instead of those in the file's own clients."
        ).example("{ trustedProxies: [\"198.51.100.0/24\"] }")
    }

    private static var http2: SchemaField<Bool?> {
        .optional(
            "http2", Schema<Bool>.boolean, parts: .refused,
            "Serve HTTP/2. With tls it is negotiated by ALPN; without tls, clients need prior knowledge (h2c). "
                + "Default: true with tls, otherwise false."
        )
    }
}

extension Schema where Value == ClosedRange<UInt16> {
    static var ports: Schema {
        let (single, expected) = (Schema<UInt16>.port, "a range such as \"20000-20199\"")
        return Schema(.shorthand(.scalar(expected, .text), full: single.shape)) { node, reader in
            guard let text = node.string, text.contains("-") else { return single.read(node, &reader).map { $0...$0 } }
            let bounds = text.split(separator: "-", omittingEmptySubsequences: false).map { UInt16($0) }
            guard bounds.count == 2, let first = bounds[0], let last = bounds[1], 0 < first, first <= last else {
                reader.report(at: node.offset, "\(quoted(text)) is not a range of ports", "use \(expected)")
                return nil
            }
            return first...last
        }
    }
}

extension SchemaField where Value == [Listener] {
    static var listeners: SchemaField {
        let limit = GatewayConfiguration.Limit.self
        let list = Schema<Value>.array(of: .listener, count: 1...limit.listeners).withDistinctPorts
            .rule(
                { listeners in
                    let counts: [Int] = listeners.map { $0.ports.count * max($0.addresses.count, 1) }
                    return counts.reduce(0, +) <= GatewayConfiguration.Limit.listenerPorts
                },
                message: "there are more than \(limit.listenerPorts) ports, counted once for each of their addresses",
                hint: "use smaller ranges")
        return .optional("listeners", list, default: [], parts: .refused, "Ports that serve clients.")
            .required(unless: "acme", "virtualAddresses")
    }
}

extension Schema where Value == [Listener] {
    fileprivate var withDistinctPorts: Schema {
        Schema(shape, write: write) { node, reader in
            let listeners = read(node, &reader)
            // The ports are read again, so that a conflict is reported together with the listeners' other problems.
            var ignored = reader
            let claims = (node.elements ?? []).prefix(GatewayConfiguration.Limit.listeners).map { element in
                (
                    node: element["port"],
                    ports: element["port"].flatMap { Schema<ClosedRange<UInt16>>.ports.read($0, &ignored) },
                    addresses: Set(
                        (element["addresses"]?.elements ?? []).compactMap {
                            Schema<IPAddress>.hostAddress.read($0, &ignored)
                        })
                )
            }
            for (index, claim) in claims.enumerated() {
                guard let ports = claim.ports, let offset = claim.node?.offset,
                    let first = claims[..<index].first(where: {
                        $0.ports?.overlaps(ports) == true
                            && ($0.addresses.isEmpty || claim.addresses.isEmpty
                                || !$0.addresses.isDisjoint(with: claim.addresses))
                    })
                else { continue }
                let port = max(ports.lowerBound, first.ports?.lowerBound ?? 0)
                let advice =
                    claim.addresses.isEmpty && first.addresses.isEmpty ? "" : ", so give the two different addresses"
                let hint = "the first is on line \(reader.line(at: first.node?.offset ?? 0))\(advice)"
                reader.inside(index: index) { reader in
                    reader.inside(key: "port") { $0.report(at: offset, "\(quoted("\(port)")) is listed twice", hint) }
                }
            }
            return listeners
        }
    }
}

extension Schema where Value == GatewayConfiguration {
    var withListenerRules: Schema {
        rule(
            at: "listeners", { !$0.listeners.isEmpty || $0.routes.isEmpty && !$0.virtualAddresses.isEmpty },
            message: "missing", hint: "add one, as in [{ name: \"web\", port: 80 }]"
        ).rule(
            at: "listeners",
            { gateway in gateway.certifiedRedirects.allSatisfy { redirect in redirect.secure.tls != nil } },
            message: "redirectCertifiedTo names a listener that has no tls",
            hint: "use the name of a listener with tls"
        ).rule(
            at: "listeners",
            { gateway in
                gateway.certifiedRedirects.allSatisfy { redirect in
                    redirect.secure.tls?.settings.clientCertificates == nil
                }
            }, message: "redirectCertifiedTo would let clients avoid the clientCertificates of its target",
            hint: "use redirectTo, which serves nothing over plain HTTP"
        ).rule(
            at: "listeners",
            { gateway in
                gateway.certifiedRedirects.allSatisfy { plain, secure in
                    (plain.addresses + gateway.virtualAddresses).filter(plain.isServed).allSatisfy(secure.isServed)
                }
            }, message: "redirectCertifiedTo names a listener that is not served on the same addresses",
            hint: "give both listeners the same addresses and ipv6"
        ).warning(
            unless: { gateway in
                gateway.virtualAddresses.isEmpty
                    || gateway.listeners.flatMap(\.addresses).allSatisfy {
                        $0.isLoopback || gateway.virtualAddresses.contains($0)
                    }
            },
            message: "a listener has an address that is not a virtual address, so only a node that owns it serves it",
            hint: "add it to virtualAddresses, unless it is a node's own")
    }
}
