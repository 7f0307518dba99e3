import Posix

/// Makes an upstream for each target of nginx and each way of talking to it, which nginx sets for each location.
final class NginxUpstreams {
    private let context: Directive
    private let draft: Draft
    private var names: [Members: String] = [:]
    private let blocksByLowercaseName: [String: [Directive]]

    static let variableBackend = Unsupported("the backend depends on the request; write a route for each backend")

    init(_ context: Directive, _ draft: Draft) {
        self.context = context
        self.draft = draft
        blocksByLowercaseName = Dictionary(grouping: context.all("upstream")) { $0.value.lowercased() }
    }

    func upstream(for target: String, defaultPort: String? = nil, _ variant: Members, from source: Directive)
        throws(Unsupported) -> String
    {
        guard !target.contains("$") else { throw Self.variableBackend }
        let key = variant + ["target": .text(target)]
        if let name = names[key] { return name }
        let block = self.block(named: target)?.used()
        var value: Members
        if let block {
            value = settings(of: block)
        } else {
            value = ["backends": .texts([try Self.address(target, defaultPort)])]
        }
        // Calls over HTTP/2 share their connections in any case.
        if block?.all("keepalive").last?.used() != nil || variant["protocol"] == "http2" {
            value["timeouts", "keepAlive"] = block?.all("keepalive_timeout").last?.duration(unit: "s")?.timeout ?? "30s"
        }
        value += variant
        if context.name != "stream" { value["retries"] = .number(Self.retries(for: value)) }
        let name = draft.addUpstream(
            target.baseName.removing(suffix: ".sock") ?? target, value, source: block ?? source)
        names[key] = name
        return name
    }

    func block(named name: String) -> Directive? {
        blocksByLowercaseName[name.lowercased()]?.first
    }

    private func settings(of block: Directive) -> Members {
        let lines = block.all("server")
        let algorithm = block.all("least_conn", "ip_hash", "random", "hash").converted(Self.algorithm).last
        var settings: Members = [
            "algorithm": .algorithm(algorithm ?? "round-robin", isHTTP: context.name != "stream"),
            "backends": .list(lines.converted(Self.backend)),
        ]
        settings["limits", "requestsPerBackend"] = Self.connectionLimit(of: lines)
        if lines.count > 1 { settings["ejection"] = ejection(of: block) }
        block.all("ip_hash").last?.report(
            "clients are assigned anew, and by their whole address, so one that moves within a /24 may change its backend"
        )
        return settings
    }

    /// nginx tries each address once, and does not count an attempt on a connection that it has reused.
    private static func retries(for upstream: Members) -> Int {
        let backends = upstream["backends"]?.allTexts ?? []
        let mayHaveMoreAddresses = backends.contains { !$0.hasPrefix("unix:") && IPAddress(Endpoint($0).host) == nil }
        let reusesConnections = upstream["timeouts", "keepAlive"] != nil
        let otherBackends = max(backends.count - 1, mayHaveMoreAddresses ? 1 : 0)
        return min(otherBackends + (reusesConnections ? 1 : 0), 10)
    }

    private static func connectionLimit(of servers: [Directive]) -> Setting? {
        let limits = servers.map { Int($0.parameter("max_conns") ?? "") ?? 0 }
        if Set(limits).count == 1 { return limits[0] > 0 ? .number(limits[0]) : nil }
        for (line, limit) in zip(servers, limits) where limit > 0 {
            line.report("`max_conns` is left out, because `limits.requestsPerBackend` is the same for all backends")
        }
        return nil
    }

    /// `max_fails` does not become `consecutiveFailures`, because one page with status 500 would then bring in the backups.
    private func ejection(of block: Directive) -> Setting? {
        let servers = block.all("server")
        if servers.allSatisfy({ $0.parameter("max_fails") == "0" || $0.parameter("fail_timeout") == "0" }) {
            return ["maximumPercent": 0]
        }
        let avoidance =
            "instead of `max_fails` and `fail_timeout`, a backend is avoided for 5 s after a connection has failed "
            + "or timed out (by default in 1.5 s)"
        if context.name == "stream" {
            block.report(avoidance)
            return nil
        }
        block.report("\(avoidance), and ejected after 5 timeouts or 5xx responses; see docs/traffic/health-checks.md")
        if servers.contains(where: { $0.arguments.contains("backup") }) || !block.all("ip_hash", "hash").isEmpty {
            block.report("a backend that accepts connections but does not respond keeps its clients; add `health`")
        }
        return nil
    }

    private static func address(_ text: String, _ defaultPort: String?) throws(Unsupported) -> String {
        text.hasPrefix("unix:") ? text : try Endpoint(text).backend(defaultPort: defaultPort)
    }

    private static func backend(_ line: Directive) throws(Unsupported) -> Setting? {
        try line.requireParameters(among: "weight max_fails fail_timeout max_conns backup down resolve")
        if line.arguments.contains("down") {
            line.report(Note.disabledServer)
            return nil
        }
        let weight = try Int(word: line.parameter("weight") ?? "1")
        return .backend(
            try address(line.value, "80"), weight: weight, isBackup: line.arguments.dropFirst().contains("backup"))
    }

    private static func algorithm(_ line: Directive) throws(Unsupported) -> String {
        switch line.name {
        case "least_conn": "least-connections"
        case "random": line.value == "two" ? "least-request-p2c" : "random"
        case _ where line.name == "ip_hash" || line.value.isOne(of: "$remote_addr $binary_remote_addr"): "ip-hash"
        default: throw Unsupported(Note.hashing)
        }
    }
}
