/// Raises the limits and timeouts that the gateway has once for all clients.
struct HAProxyLimits {
    let draft: Draft

    /// A `maxconn` below this may be meant to protect the servers, rather than to size HAProxy's memory.
    private static let protectiveConnections: Int = 1000
    private static let tunables: [(name: String, limits: [SharedLimit])] = [
        ("tune.bufsize", [.headBytes, .responseHeadBytes, .requestLineBytes]),
        ("tune.http.maxhdr", [.fields, .responseFields]),
        ("tune.h2.max-concurrent-streams", [.streamsPerConnection]),
        ("tune.h2.fe.max-concurrent-streams", [.streamsPerConnection]),
    ]

    func allowConnections(_ limit: Int, at line: Directive) {
        guard 1..<Self.protectiveConnections ~= limit else { return draft.raise(.connections, to: limit, from: line) }
        line.report("clients beyond this number no longer wait; to protect servers, set an upstream's `limits`")
    }

    func raiseForConnections(of frontend: ProxySection) {
        let global = frontend.inherited.filter { $0.name == "global" }.flatMap { $0.all("maxconn") }
        for line in global + frontend.all(["maxconn"]).suffix(1) {
            if let limit = Int(line.value) { allowConnections(limit, at: line) }
        }
        if let line = frontend.last("backlog"), let length = Int(line.value) {
            draft.raise(.backlog, to: length, from: line)
        }
    }

    func raiseForRequests(of frontend: ProxySection, backends: [ProxySection]) {
        for tunable in Self.tunables {
            guard let line = frontend.last(tunable.name) else { continue }
            guard let value = try? Int(size: line.value) else {
                line.fail(Unsupported.arguments.description)
                continue
            }
            for limit in tunable.limits { draft.raise(limit, to: value, from: line) }
        }
        let client = frontend.timeoutLine("client")
        let request = frontend.timeoutLine("http-request") ?? client
        raiseTimeout("head", fromSeconds: 10, to: request)
        raiseTimeout("keepAlive", fromSeconds: 75, to: frontend.timeoutLine("http-keep-alive") ?? request)
        raiseTimeout("body", fromSeconds: 60, to: client)
        raiseTimeout("write", fromSeconds: 60, to: client)
        for backend in backends {
            let tunnel = backend.timeoutLine("tunnel") ?? backend.timeoutLine("server") ?? client
            raiseTimeout("tunnel", fromSeconds: 3600, to: tunnel)
        }
    }

    /// Without a line, HAProxy waits for ever.
    private func raiseTimeout(_ key: String, fromSeconds gatewayDefault: Int, to line: Directive?) {
        guard let line else { return draft.raiseClientTimeout(key, to: try? Milliseconds("0", unit: "ms")) }
        guard let time = line.haproxyDuration else { return }
        guard time.count == 0 || time.count > gatewayDefault * 1000 else {
            return line.drop("the gateway waits at least as long; see `clients.timeouts`")
        }
        line.used()
        draft.raiseClientTimeout(key, to: time)
    }
}
