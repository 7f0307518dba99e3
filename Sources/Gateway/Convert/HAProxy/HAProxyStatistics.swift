/// Accounts for HAProxy's statistics page and metrics, which the dashboard and the admin API replace.
struct HAProxyStatistics {
    let proxy: ProxySection

    static let note: String =
        "HAProxy's statistics are gone; point people and monitoring to the dashboard and /metrics at each node's "
        + "admin address"

    /// Whether the frontend serves nothing else.
    var isWholeSection: Bool {
        let others = "server server-template default_backend use_backend monitor-uri redirect".words
        guard proxy.all(others + ["http-request return", "http-request redirect"]).isEmpty else { return false }
        let services = proxy.section.all("http-request use-service")
        return services.allSatisfy { $0.value == "prometheus-exporter" } && (page != nil || !services.isEmpty)
    }

    func leaveOutSection() {
        proxy.section.report(Self.note)
        for line in proxy.section.children { line.drop("its section serves only statistics") }
    }

    /// The page is gone, but its path must not become open if it had a password.
    var rules: [Rule] {
        page?.report(Self.note)
        guard let line = proxy.last("stats auth", "stats http-request") else { return [] }
        let parts = (proxy.last("stats uri")?.value ?? "/haproxy?stats").split(separator: "?").map(String.init)
        guard let path = parts.first else { return [] }
        let query = parts.dropFirst().map { Condition.test(.field(Field(kind: .query, name: $0), .present)) }
        return [Rule(line, if: .all([.path(path, isExact: !query.isEmpty)] + query), .respond(404))]
    }

    private var page: Directive? { proxy.last("stats uri") ?? proxy.last("stats enable") }
}
