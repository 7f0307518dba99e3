import Posix

/// A `server` or `server-template` line, with what it inherits from `default-server`.
struct HAProxyServer {
    let line: Directive
    let endpoint: Endpoint
    /// Its element of the upstream's `backends`.
    let backend: Setting
    let isBackup: Bool
    let hasCookie: Bool
    /// Whether its return closes the connections to backups.
    let endsBackupSessions: Bool
    let resolvers: String?
    let connection: HAProxyConnection
    /// Nil if the server is not checked.
    let check: Members?
    /// The limits and reactions to failures, which all backends of an upstream share.
    let tuning: Members

    private static let needlessValued: [String] = """
        id guid init-addr init-state resolve-prefer resolve-opts resolve-net fastinter downinter check-alpn check-proto
        minconn max-reuse pool-low-conn pool-max-conn pool-purge-delay pool-conn-name check-pool-conn-name tcp-ut ws
        hash-key idle-ping log-proto log-bufsize shard agent-addr agent-inter agent-port agent-send
        """.words
    private static let needlessFlags: [String] = """
        enabled tfo stick non-stick ssl-reuse strict-maxconn check-reuse-pool no-agent-check no-backup no-check no-ssl
        no-check-send-proxy no-send-proxy no-send-proxy-v2 no-ssl-reuse no-tfo no-tls-tickets no-sni-auto
        """.words
    private static let valued: [String] = """
        weight cookie resolvers inter rise fall port addr check-sni maxconn maxqueue slowstart on-marked-down observe
        on-marked-up on-error error-limit verifyhost sni proto proxy-v2-options track source usesrc redir socks4 namespace
        """.words

    /// Returns nil if the server takes no traffic.
    init?(_ line: Directive, inherited: [String], in proxy: ProxySection, frontendPort: String?) throws(Unsupported) {
        let words = Self.addressAndKeywords(of: line)
        guard let address = words.first else { throw .arguments }
        var options = Keywords(
            inherited + words.dropFirst(), withValues: Self.valued + Self.needlessValued + TLSOptions.valued)
        let weight = try options.number("weight") ?? 1
        if options.has("disabled") || weight == 0 {
            line.report(Note.disabledServer)
            return nil
        }
        self.line = line
        endpoint = Endpoint(haproxy: address)
        isBackup = options.has("backup")
        hasCookie = options.has("cookie")
        endsBackupSessions = options.has("on-marked-up")
        resolvers = options.take("resolvers")
        if let socket = Self.socketPath(in: address) {
            backend = .backend("unix:\(proxy.pathOutsideChroot(socket))", weight: weight, isBackup: isBackup)
        } else if address.hasPrefix("_") {
            backend = ["service": .text(endpoint.host), "backup": isBackup ? true : nil]
        } else {
            backend = .backend(try endpoint.backend(defaultPort: frontendPort), weight: weight, isBackup: isBackup)
        }
        connection = try HAProxyConnection(&options, of: line, in: proxy)
        let target = try HAProxyCheckTarget(&options)
        let timing = try Self.checkTiming(&options, in: proxy)
        check = options.has("check") ? try target.members(for: endpoint, connection, in: proxy) + timing : nil
        tuning = try Self.reactions(&options) + Self.limits(&options, in: proxy)
        try options.requireNoOthers(than: Self.needlessValued + Self.needlessFlags + TLSOptions.needless)
    }

    var hasDNSName: Bool { IPAddress(endpoint.host) == nil && !endpoint.host.contains("/") }

    /// Whether the server is reached on the port that the client has used.
    static func takesClientsPort(_ line: Directive) -> Bool {
        guard let address = addressAndKeywords(of: line).first else { return false }
        return Endpoint(address).port == nil && socketPath(in: address) == nil && !address.hasPrefix("_")
    }

    private static func addressAndKeywords(of line: Directive) -> ArraySlice<String> {
        line.arguments.dropFirst(line.name == "server" ? 1 : 2)
    }

    private static func socketPath(in address: String) -> String? {
        address.hasPrefix("/") ? address : address.removing(prefix: "unix@")
    }

    private static func checkTiming(_ options: inout Keywords, in proxy: ProxySection) throws(Unsupported) -> Members {
        let interval = try options.duration("inter")
        return [
            "interval": interval?.setting(50...3_600_000),
            "timeout": (proxy.timeout("check") ?? interval)?.setting(500...60_000),
            "rise": try options.number("rise").map(Setting.number),
            "fall": try options.number("fall").map(Setting.number),
        ]
    }

    private static func reactions(_ options: inout Keywords) throws(Unsupported) -> Members {
        var members: Members = ["slowStart": try options.duration("slowstart")?.setting(0...3_600_000)]
        if options.has("on-marked-down") { members["closeConnectionsAfter"] = "0s" }
        let failures = try options.number("error-limit") ?? 10
        let marksDown = options.take("on-error") != "fastinter"
        // For `layer4`, it suffices that the gateway always avoids a backend that refuses connections.
        if options.take("observe") == "layer7", marksDown {
            members["ejection"] = ["consecutiveFailures": .number(failures), "excessPercent": 0, "maximumPercent": 100]
        }
        return members
    }

    private static func limits(_ options: inout Keywords, in proxy: ProxySection) throws(Unsupported) -> Members {
        // Requests beyond `maxqueue` are not refused, but wait in the backend's queue, which has no limit.
        _ = options.take("maxqueue")
        guard let limit = try options.number("maxconn"), limit > 0 else { return [:] }
        var queueTimeout: Setting = "1h"
        if let wait = proxy.timeout("queue") ?? proxy.timeout("connect"), wait.count > 0 {
            queueTimeout = wait.setting(10...3_600_000)
        }
        return ["limits": ["requestsPerBackend": .number(limit), "queue": 100_000, "queueTimeout": queueTimeout]]
    }
}

extension Keywords {
    fileprivate mutating func duration(_ keyword: String) throws(Unsupported) -> Milliseconds? {
        guard let text = take(keyword) else { return nil }
        return try Milliseconds(text, unit: "ms")
    }
}

extension Endpoint {
    /// Accepts a prefix that names the address family.
    init(haproxy text: String) {
        let prefix = "ipv4@ ipv6@ tcp@ tcp4@ tcp6@".words.first(where: text.hasPrefix) ?? ""
        self.init(String(text.dropFirst(prefix.count)))
    }
}
