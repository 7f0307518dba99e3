import Posix

/// How the defaults of one program differ from the gateway's.
struct DefaultsTable: Sendable {
    /// The objects of the gateway file to which a row applies.
    enum Place {
        /// The file itself, if the program serves HTTP.
        case gateway
        case httpListener, httpsListener, tcpListener
        case upstream, httpUpstream, fastCGIUpstream, tcpUpstream
        /// An upstream with health checks.
        case checkedUpstream
        /// An upstream without health checks that needs them to choose between the IPv4 and IPv6 addresses of a name.
        case namedUpstream
        /// An upstream with several backends.
        case balancedUpstream
        /// An upstream with one backend.
        case singleUpstream
        case proxyRoute, filesRoute
    }

    struct Row: Hashable, Sendable {
        let place: Place
        /// The gateway's key, with dots between the names of nested objects.
        let key: String
        /// The value that does what the program does without a line.
        let value: Setting
        let reason: String

        init(_ place: Place, _ key: String, _ value: Setting, _ reason: String) {
            self.place = place
            self.key = key
            self.value = value
            self.reason = reason
        }
    }

    static let addressFamilyCheck = Row(
        .namedUpstream, "health.type", "tcp", "for names, a connection every second soon finds backends with only IPv6")

    let program: String
    let rows: [Row]

    /// Sets the keys that the object lacks, and returns their rows.
    func apply(to object: inout Members, in places: Set<Place>) -> [Row] {
        var applied: [Row] = []
        for row in rows where places.contains(row.place) && object.lacks(path: row.key) {
            object[path: row.key] = row.value
            applied.append(row)
        }
        return applied
    }

    /// Returns the lines of a comment that tells the reader why the file has these keys.
    func explanation(of applied: Set<Row>) -> [String] {
        guard !applied.isEmpty else { return [] }
        let lines = rows.filter(applied.contains).grouped(by: \.reason).map { group in
            "  \(group.map(\.key).distinct.joined(separator: ", ")): \(group[0].reason)"
        }
        return ["These keys keep the defaults of \(program):"] + lines
    }
}

extension Members {
    /// The DNS names among the backends of an upstream that has no `health`.
    var uncheckedBackendNames: [String] {
        guard self["health"] == nil else { return [] }
        let endpoints = (self["backends"]?.allTexts ?? []).filter { !$0.hasPrefix("unix:") }
        return endpoints.map { Endpoint($0).host }.filter { IPAddress($0) == nil }.distinct
    }
}

extension Set<DefaultsTable.Place> {
    init(listener: Members) {
        if listener["forwardTo"] != nil {
            self = [.tcpListener]
        } else {
            self = listener["tls"] == nil ? [.httpListener] : [.httpListener, .httpsListener]
        }
    }

    init(upstream: Members, isTCP: Bool) {
        self = [.upstream, isTCP ? .tcpUpstream : .httpUpstream]
        if upstream["protocol"] == "fastcgi" { insert(.fastCGIUpstream) }
        if upstream["health"] != nil, upstream["health", "type"] != "none" { insert(.checkedUpstream) }
        let names = upstream.uncheckedBackendNames
        // Databases may block a remote host whose connections never log in.
        if !names.isEmpty, !isTCP || names == ["localhost"] { insert(.namedUpstream) }
        if case .list(let backends) = upstream["backends"] {
            insert(backends.count > 1 ? .balancedUpstream : .singleUpstream)
        }
    }

    init(route: Members) {
        self = []
        if route["upstream"] != nil { insert(.proxyRoute) }
        if route["files"] != nil { insert(.filesRoute) }
    }
}
