import HTTP
import Model
import Posix

/// The keys of a listener that forwards TCP connections, and what they mean for the rest of the gateway file.
enum TCPForwardingSchema {
    private static let forwardTo = SchemaField<TCPForwarding.Destination?>.optional(
        "forwardTo", Schema<TCPForwarding.Destination>.destination, parts: .refused,
        "Forward TCP connections to this upstream or backend instead of serving HTTP. An object maps TLS server names "
            + "(SNI) such as \"db.example.org\", \"*.example.org\" or \"*\" to upstreams, and passes TLS through."
    ).example("\"10.0.0.21:5432\"")

    private static let allow = SchemaField<NetworkList>.optional(
        "allow",
        Schema<NetworkList>.networkList.rule(
            as: .unsafeSetting, { !$0.isEmpty }, message: "an empty list restricts nobody",
            hint: "remove allow if you mean that; to refuse everybody, remove the listener"),
        default: NetworkList.empty, parts: .refused,
        "With forwardTo: client networks to allow. Other connections are reset. Default: all that deny does not match."
    ).withoutWrittenDefault.example("[\"10.0.0.0/8\"]")

    private static let deny = SchemaField<NetworkList>.optional(
        "deny", .networkList, default: NetworkList.empty, parts: .refused,
        "With forwardTo: client networks to reset. If allow and deny both match, the more specific network wins."
    ).example("[\"10.9.0.0/16\"]")

    private static let idleTimeout = SchemaField<Nanoseconds?>.optional(
        "idleTimeout", Schema<Nanoseconds>.longTimeout(from: .milliseconds(100)),
        parts: .refused,
        "With forwardTo: time without traffic after which a connection is reset. Default: clients.timeouts.tunnel."
    ).example("\"8h\"")

    private static let keepPort = SchemaField<Bool>.optional(
        "keepPort", .boolean, default: false, parts: .refused,
        "With forwardTo: connect to the port that the client used, instead of the backend's own, which is still the one "
            + "that is checked. An IP address without a port in forwardTo implies this."
    )

    static let group: SchemaFieldGroup<TCPForwarding?> = {
        let group = SchemaFieldGroup<TCPForwarding?>(forwardTo, allow, deny, idleTimeout, keepPort) {
            destination, allow, deny, idleTimeout, keepsPort in
            var forwarding = destination.map { TCPForwarding($0, allow: allow, deny: deny) }
            forwarding?.idleTimeout = idleTimeout
            forwarding?.keepsPort = keepsPort
            return forwarding
        }
        return SchemaFieldGroup(group.fields) { members, reader in
            let forwards = members[forwardTo.key] != nil
            for key in forwards
                ? ["redirectTo", "redirectCertifiedTo", "http2", "clients"]
                : [allow.key, deny.key, idleTimeout.key, keepPort.key]
            {
                guard let value = members[key] else { continue }
                let (message, hint) =
                    forwards
                    ? ("is for HTTP, but the listener forwards TCP", "remove it, or remove forwardTo")
                    : (
                        "is for listeners with forwardTo",
                        hintsForHTTP[key] ?? "for HTTP, set it on routes or in routeDefaults"
                    )
                reader.inside(key: key) { $0.report(at: value.offset, message, hint) }
            }
            return group.read(members, &reader)
        }
    }()

    private static let hintsForHTTP = [idleTimeout.key: "for HTTP, use clients.timeouts", keepPort.key: "remove it"]

    /// Gives an IP address in `forwardTo` the listener's port. An upstream may be named like an address, and then wins.
    private static func addingPorts(to file: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        guard let listeners = file["listeners"]?.elements else { return file }
        let upstreams = Set((file["upstreams"]?.elements ?? []).compactMap { $0["name"]?.string })
        let resolved = listeners.map { listener -> JSON5Value in
            guard let text = listener[forwardTo.key]?.string, !upstreams.contains(text), let ip = IPAddress(text) else {
                return listener
            }
            var ignored = reader
            let ports = listener["port"].flatMap { Schema<ClosedRange<UInt16>>.ports.read($0, &ignored) } ?? 1...1
            let backend = SocketAddress(ip: ip, port: ports.lowerBound)
            let expanded = listener.setting(forwardTo.key, to: .string("\(backend)"))
            return ports.count > 1 && listener[keepPort.key] == nil
                ? expanded.setting(keepPort.key, to: .boolean(true)) : expanded
        }
        return file.setting("listeners", to: .array(resolved))
    }

    /// Requires `routes` if a listener serves them, and makes least connections the default algorithm of the upstreams
    /// that get TCP connections, which last too long and too unevenly for round robin.
    static func resolve(_ file: JSON5Value, _ reader: inout SchemaReadingContext) -> JSON5Value {
        guard case .object = file.content else { return file }
        let file = addingPorts(to: file, &reader)
        let listeners = file["listeners"]?.elements ?? []
        let destinations = listeners.compactMap { $0[forwardTo.key] }
        let servesRoutes = listeners.contains { $0[forwardTo.key] == nil && $0["redirectTo"] == nil }
        let hasOnlyAddresses = file["listeners"] == nil && file["virtualAddresses"] != nil
        if file["routes"] == nil, servesRoutes || destinations.isEmpty && !hasOnlyAddresses {
            reader.inside(key: "routes") {
                $0.report(at: file.offset, "missing", "use \(Schema<[Route]>.routes.shape.summary)")
            }
        }
        guard !destinations.isEmpty, let upstreams = file["upstreams"]?.elements else { return file }
        let names = Set(
            destinations.flatMap { destination -> [String?] in
                guard case .object(let members) = destination.content else { return [destination.string] }
                return members.map(\.value.string)
            })
        let algorithm = JSON5Value.Content.string(BalancingAlgorithm.leastConnections.rawValue)
        let resolved = upstreams.map { upstream in
            upstream["algorithm"] == nil && names.contains(upstream["name"]?.string)
                ? upstream.setting("algorithm", to: algorithm) : upstream
        }
        return file.setting("upstreams", to: .array(resolved))
    }
}

extension Schema where Value == TCPForwarding.Destination {
    fileprivate static var destination: Schema {
        byServerName.orShorthand(upstream) { .upstream($0) }
    }

    private static var upstream: Schema<String> {
        let upstream = Schema<String>.upstreamName
        let shape = SchemaShape.scalar("the name of an upstream, or a backend's host and port or Unix socket")
        return Schema<String>(shape, write: upstream.write) { node, reader in
            guard node.urlText == nil else {
                reader.report(
                    at: node.offset, "a TCP backend has no URL",
                    "use its host and port; for TLS to the backend, define an upstream with tls")
                return nil
            }
            return upstream.read(node, &reader)
        }
    }

    private static var byServerName: Schema {
        let entries = Schema<[SchemaDictionaryEntry<String>]>.entries(
            of: upstream, maximumCount: TCPForwarding.maximumServerNames,
            key: { text throws(SchemaValueError) in
                guard HostPattern(serverName: text) != nil else {
                    throw SchemaValueError(
                        message: "\(quoted(text)) is not a server name",
                        hint: "use a name such as \"example.org\" or \"*.example.org\", or \"*\" for all other clients")
                }
            })
        return entries.rule(
            { !$0.isEmpty }, message: "there is no server name", hint: "add one, as in { \"example.org\": \"web\" }"
        ).rule(
            { Set($0.map { $0.key.lowercased() }).count == $0.count },
            message: "a server name is listed twice", hint: "remove one; letter case does not matter"
        ).map { entries in
            let pairs = entries.compactMap { entry in HostPattern(serverName: entry.key).map { ($0, entry.value) } }
            return .byServerName(Dictionary(pairs) { first, _ in first })
        }
    }
}

extension HostPattern {
    /// Clients send no IP address as a server name (RFC 6066 section 3), so none is accepted here.
    fileprivate init?(serverName text: String) {
        let lower = text.lowercased()
        if lower == "*" {
            self = .any
        } else if lower.hasPrefix("*."), isHostName(lower.dropFirst(2)) {
            self = .wildcard(String(lower.dropFirst(2)))
        } else if isHostName(lower[...]), IPAddress(lower) == nil {
            self = .exact(lower)
        } else {
            return nil
        }
    }
}

extension Schema where Value == GatewayConfiguration {
    /// The schema with the rules about the upstreams that get TCP connections.
    var withForwardingRules: Schema {
        Schema(shape, write: write) { node, reader in
            guard var gateway = read(node, &reader) else { return nil }
            let forwarded = gateway.forwardedUpstreams
            if forwarded.isEmpty { return gateway }
            let routed = Set(gateway.routes.flatMap(\.upstreamsAndMirror))
            let passedThrough = Set(
                gateway.listeners.compactMap(\.forwarding).filter(\.isPassthrough).flatMap(\.upstreams))
            let elements = node["upstreams"]?.elements ?? []
            for (index, (upstream, element)) in zip(gateway.upstreams, elements).enumerated()
            where forwarded.contains(upstream.name) {
                if upstream.asksAgentForRole, element["health"]?["lastResort"] == nil {
                    gateway.upstreams[index].health?.allowsLastResort = false
                }
                reader.inside(key: "upstreams") { reader in
                    reader.inside(index: index) { reader in
                        reader.checkForwarded(upstream, element, isPassthrough: passedThrough.contains(upstream.name))
                        if !routed.contains(upstream.name) { reader.warnAboutHTTPSettings(in: element) }
                    }
                }
            }
            reader.warnAboutEmptyChecks(gateway, listeners: node["listeners"]?.elements ?? [])
            if gateway.httpListeners.isEmpty, !gateway.routes.isEmpty, let routes = node["routes"] {
                reader.inside(key: "routes") {
                    $0.warn(
                        at: routes.offset, "have no effect, because every listener forwards TCP",
                        "add a listener without forwardTo")
                }
            }
            return gateway
        }.rule(
            at: "listeners",
            { gateway in
                let keeping = Set(gateway.listeners.compactMap(\.forwarding).filter(\.keepsPort).flatMap(\.upstreams))
                return !gateway.upstreams.contains {
                    keeping.contains($0.name) && $0.backends.contains(where: \.address.isUnix)
                }
            }, message: "a listener with keepPort forwards to a Unix socket, which has no port", hint: "remove keepPort"
        )
    }
}

extension SchemaReadingContext {
    fileprivate mutating func checkForwarded(_ upstream: Upstream, _ node: JSON5Value, isPassthrough: Bool) {
        if upstream.version != .http1, let value = node["protocol"] {
            inside(key: "protocol") {
                $0.report(
                    at: value.offset, "is for HTTP, but a listener forwards TCP to this upstream",
                    "remove it, or give the listener an upstream of its own")
            }
        }
        if isPassthrough, upstream.tls != nil {
            report(
                at: (node["tls"] ?? node).offset,
                "the upstream uses TLS, but a listener passes its clients' own TLS through to it",
                "remove tls, and write backends as host and port; health checks have a tls key of their own")
        }
        let isBackup = upstream.backends.map(\.isBackup) + upstream.names.map(\.isBackup)
        if upstream.algorithm != .failover, isBackup.count > 2, isBackup.count(where: { !$0 }) == 1 {
            warn(
                at: (node["backends"] ?? node).offset,
                "if the backend fails, its connections are spread over all backups",
                "to use one at a time, as a database needs, set algorithm: \"failover\"")
        }
    }

    /// These servers count a connection that does not log in against the host that made it.
    fileprivate mutating func warnAboutEmptyChecks(_ gateway: GatewayConfiguration, listeners: [JSON5Value]) {
        let warnings: [(port: UInt16, message: String, hint: String)] = [
            (
                3306, "MySQL and MariaDB block a node after max_connect_errors health checks that do not log in",
                "give the upstream health: { type: \"mysql\", user: \"gwnode\" }, and create that user"
            ),
            (
                22, "OpenSSH 9.8 and later penalise a node for its health checks, which can lock all clients out",
                "list the nodes in PerSourcePenaltyExemptList, and give the upstream health: { expect: \"SSH-\" }"
            ),
        ]
        let upstreams = Dictionary(gateway.upstreams.map { ($0.name, $0) }) { first, _ in first }
        for (index, (listener, element)) in zip(gateway.listeners, listeners).enumerated() {
            let ports = (listener.forwarding?.upstreams ?? []).flatMap {
                upstreams[$0]?.portsWithEmptyChecks(behind: listener) ?? []
            }
            guard let warning = warnings.first(where: { ports.contains($0.port) }) else { continue }
            inside(key: "listeners") { reader in
                reader.inside(index: index) { $0.warn(at: element.offset, warning.message, warning.hint) }
            }
        }
    }

    fileprivate mutating func warnAboutHTTPSettings(in upstream: JSON5Value) {
        let message = "has no effect on TCP connections"
        if let sticky = upstream["sticky"] {
            inside(key: "sticky") { $0.warn(at: sticky.offset, message, "use algorithm: \"ip-hash\"") }
        }
        let unused = [
            ("timeouts", ["response", "idle", "keepAlive", "total"], "use the listener's idleTimeout"),
            ("retryPolicy", ["statuses", "grpcStatuses", "tryTimeout", "hedgeDelay"], "remove it"),
        ]
        for (object, keys, hint) in unused {
            for key in keys {
                guard let value = upstream[object]?[key] else { continue }
                inside(key: object) { $0.inside(key: key) { $0.warn(at: value.offset, message, hint) } }
            }
        }
    }
}

extension Upstream {
    /// A server can outlive the agent that tells its role, and a former primary would then accept writes.
    fileprivate var asksAgentForRole: Bool {
        algorithm != .failover && (health?.port != nil || health?.probe.programName != nil)
    }

    /// The listener's port also tells what the backends are, whichever port they use.
    fileprivate func portsWithEmptyChecks(behind listener: Listener) -> [UInt16] {
        guard let health else { return [] }
        let own: [UInt16] = backends.compactMap(\.address.socketAddress?.port) + names.map(\.port)
        let ports: [UInt16] = health.port.map { [$0] } ?? own + [listener.port]
        guard case .sendExpect(let probe) = health.probe else { return health.probe == .tcp ? ports : [] }
        // Expecting OpenSSH's greeting is how an operator says that the nodes are exempt.
        return probe.send == .binary([]) ? ports.filter { $0 != 22 } : []
    }
}

extension GatewayConfiguration {
    var hasNoRouteOnForwardingListener: Bool {
        let names = Set(listeners.filter { $0.forwarding != nil }.map(\.name))
        return names.isEmpty || routes.allSatisfy { names.isDisjoint(with: $0.listeners) }
    }
}
