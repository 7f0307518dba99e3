/// The outcomes of the directives that a converter leaves alone. Any other directive is unconverted, so none is lost.
struct DirectiveTable {
    private var entries: [String: (outcome: Directive.Outcome, note: String)] = [:]

    /// Each row is a line with an outcome and a note, followed by indented lines of names. A final `*` matches any rest
    /// of a name, and `:` stands for a space.
    init(_ table: String) {
        var entry = (Directive.Outcome.unconverted, "")
        for line in table.split(separator: "\n").map(String.init) {
            for outcome in Directive.Outcome.allCases {
                if let note = line.removing(prefix: "\(outcome): ") { entry = (outcome, note) }
            }
            for name in line.hasPrefix(" ") ? line.words : [] { entries[name.replacing(":", with: " ")] = entry }
        }
    }

    func account(for directives: [Directive], within parent: Directive? = nil) {
        for directive in directives {
            if directive.outcome == nil, let parent, !parent.wasConverted {
                directive.followsItsBlock = true
                directive.record(parent.outcome == .dropped ? .dropped : .reported, parent.notes.first)
            } else if directive.outcome == nil {
                let patterns = (0...min(directive.name.count, 40)).reversed().lazy.map {
                    "\(directive.name.prefix($0))*"
                }
                let entry = entries[directive.name] ?? patterns.compactMap { entries[$0] }.first
                directive.record(
                    entry?.outcome ?? .unconverted,
                    entry?.note ?? "it is unknown here, and may affect routing or access")
            }
            if directive.outcome != .dropped, directive.arguments.contains(where: { $0.utf8.contains(.unknown) }) {
                directive.fail("it has an environment variable, or is not UTF-8; write the value out")
            }
            account(for: directive.children, within: directive)
        }
    }
}

/// The notes that several converters give.
enum Note {
    static let process = "the gateway manages its process, threads and buffers itself"
    static let tls = "the gateway uses Mozilla's intermediate TLS profile"
    static let logging = "logs are set up with `accessLog` in the node file"
    static let connections = "the gateway handles connections, retries, DNS names and forwarding headers itself"
    static let sentAnyway = "the gateway sends these headers by itself"
    static let statistics = "the dashboard and the admin API give statistics and metrics"
    static let unused = "it is overridden, or nothing that was converted uses it"
    static let clientTimeouts = "the gateway's timeouts for clients apply; see `clients.timeouts`"
    static let cache = "responses are not cached; add `cache: true` to the routes, see docs/traffic/caching.md"
    static let errorPages = "custom error pages are not converted; see `errors` in docs/traffic/rewriting.md"
    static let responses = "this change of responses is left out; see `responseHeaders` in docs/traffic/rewriting.md"
    static let clientAddress = "set `clients.trustedProxies` and `forwardedField`; see docs/traffic/proxy-headers.md"
    static let peerAddress =
        "it tests the load balancer's address, but the gateway the one in the PROXY header; use `proxyProtocolFrom`"
    static let hashing =
        "this algorithm is not converted; use `sticky` or \"ip-hash\", see docs/traffic/load-balancing.md"
    static let healthCheck = "the health check cannot do this; use a program, see docs/traffic/health-checks.md"
    static let disabledServer = "it gets no traffic, so it is left out; `gwnode backend add` brings it back"
    static let http3 = "the gateway has no HTTP/3, so clients use HTTP/2"
}
