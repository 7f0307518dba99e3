import HTTP
import Model
import Posix

extension ExplanationDocument {
    /// Explains a connection to a listener with `forwardTo`. Returns nil if the URL is an HTTP URL whose port belongs to
    /// no such listener. The URL's host is taken as the TLS server name.
    static func ofTCPConnection(
        _ request: RequestToExplain, in gateway: ExplainedGateway, usableBackends: (String) -> [String]
    ) throws(RequestToExplainError) -> ExplanationDocument? {
        let (url, scheme) = (request.url.lowercased(), "tcp://")
        let isTCP = url.hasPrefix(scheme)
        let address =
            isTCP ? HostPort(parsing: String(url.dropFirst(scheme.count).prefix { $0 != "/" })) : HTTPURL(url)?.hostPort
        guard let address else {
            if isTCP { throw .invalidURL(request.url) }
            return nil
        }
        var document = ExplanationDocument()
        guard
            let listener = gateway.configuration.listeners.first(where: {
                $0.accepts(host: address.host, port: address.port)
            }),
            let forwarding = listener.forwarding
        else {
            document.record("listener", "no listener with forwardTo has port \(address.port)")
            return isTCP ? document : nil
        }
        let mode = forwarding.isPassthrough ? "passes TLS through" : listener.tls == nil ? "forwards TCP" : "ends TLS"
        document.record("listener", "\(listener.name), port \(address.port): \(mode)")
        let serverName = address.numericAddress == nil && !url.hasPrefix("http://") ? address.host : ""
        guard let upstream = document.explain(forwarding, for: request.client, serverName: serverName) else {
            return document
        }
        document.upstream = upstream
        document.recordBackends(usableBackends(upstream), of: upstream, in: gateway)
        return document
    }

    /// Returns the connection's upstream, or nil if the connection is reset.
    private mutating func explain(_ forwarding: TCPForwarding, for client: IPAddress, serverName: String) -> String? {
        let arena = MemoryArena()
        defer { withExtendedLifetime(arena) {} }
        if !forwarding.allow.isEmpty || !forwarding.deny.isEmpty {
            let isAllowed = ClientIPAccessList(allow: forwarding.allow, deny: forwarding.deny, in: arena).allows(client)
            record("addresses", "\(client) \(isAllowed ? "is allowed" : "is denied, so the connection is reset")")
            if !isAllowed { return nil }
        }
        switch forwarding.destination {
        case .upstream(let name): return name
        case .byServerName(let upstreams):
            let patterns = Array(upstreams.keys)
            let table = ServerNameTable(Dictionary(uniqueKeysWithValues: zip(patterns, patterns.indices)), in: arena)
            let subject = serverName.isEmpty ? "a client without a server name" : serverName
            guard let index = table.value(for: arena.copy(serverName)) else {
                record("server name", "\(subject) matches nothing in forwardTo, so the connection is reset")
                return nil
            }
            record("server name", "\(subject) matches \(quoted(patterns[index].description))")
            return upstreams[patterns[index]]
        }
    }

    mutating func record(_ step: String, _ decision: String) { steps.append(Step(step: step, decision: decision)) }

    mutating func recordBackends(_ usable: [String], of name: String, in gateway: ExplainedGateway) {
        backends = usable
        let algorithm = gateway.upstreams[name]?.algorithm.rawValue ?? ""
        switch usable.count {
        case 0: record("backend", "no backend of \(name) is available")
        case 1: record("backend", "\(usable[0]) of \(name)")
        case _: record("backend", "one of \(usable.joined(separator: ", ")) of \(name), by \(algorithm)")
        }
    }
}
