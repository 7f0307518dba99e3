import HTTP
import Model
import Posix

/// The text of a part with the routes of a document.
struct OpenAPIPart {
    static let tooManyRoutes: String =
        "a part can have at most \(GatewayConfiguration.Limit.routes) routes; split the document"
    private static let maxPathsPerRoute: Int = 100

    private(set) var text: String = ""
    /// The operation that each line belongs to.
    private(set) var sources: [Directive?] = []
    private let options: OpenAPIOptions
    private let upstream: String
    private let firstLine: SourceLine
    private var names: Names = Names()
    private var routeCount: Int = 0

    init(_ document: OpenAPIDocument, heading: [String], upstream: String, _ options: OpenAPIOptions)
        throws(SourceError)
    {
        self.options = options
        self.upstream = upstream
        firstLine = document.operations[0].source.line
        let table: OpenAPIRoutes = try OpenAPIRoutes(document)
        for line in heading { try append("// \(Setting.comment(line))") }
        try append("{\n  routes: [")
        for route in Self.ordered(table.routes) { try add(route) }
        let locations: [OpenAPILocation] = (document.operations.map(\.location) + document.emptyLocations).distinct
        if options.forwardsPreflights {
            try addPreflights(
                for: locations.filter { location in table.methods[location]?.contains("OPTIONS") != true })
        }
        try append("    // Other methods.")
        for group in locations.grouped(by: { location in Self.allowed(table.methods[location] ?? []) }) {
            let allowed: String = Self.allowed(table.methods[group[0]] ?? [])
            try add(
                [
                    "pathType": "exact", "respond": ["status": 405],
                    "responseHeaders": ["set": ["Allow": .text(allowed)]],
                ],
                for: group)
        }
        try append("    // Other paths, which another file's route might otherwise pass to the backend unchecked.")
        try add(["respond": ["status": 404]], for: document.prefixes)
        try append("  ],\n}")
    }

    /// Among equally specific routes the first wins, so HEAD precedes GET, and `{name}.tar.gz` precedes `{name}.gz`.
    private static func ordered(_ routes: [OpenAPIRoute]) -> [OpenAPIRoute] {
        let byPath: [[OpenAPIRoute]] = routes.grouped(by: \.location)
        let ranked: [(rank: Int, routes: [OpenAPIRoute])] = byPath.map { group in
            (group[0].location.path.affixBytes, group)
        }
        return ranked.sorted { one, other in one.rank > other.rank }.flatMap { _, group in
            group.filter { route in route.operation.method == "HEAD" }
                + group.filter { route in route.operation.method != "HEAD" }
        }
    }

    private static func allowed(_ methods: [String]) -> String {
        Set(methods + (methods.contains("GET") ? ["HEAD"] : [])).sorted().joined(separator: ", ")
    }

    private mutating func add(_ route: OpenAPIRoute) throws(SourceError) {
        let operation: OpenAPIOperation = route.operation
        let summary: String? =
            route.isOverlap
            ? "the requests that match another operation too" : operation.summary?.truncated(toBytes: 80)
        let comment: String = "\(operation.source.name)\(summary.map { text in ": " + text } ?? "")"
        try append("    // \(Setting.comment(comment))", from: operation.source)
        if case .refused(let advice) = route.access {
            try append("    // Refused, because \(Setting.comment(advice)).", from: operation.source)
        }
        let selection: Members = [
            "name": .text(names.unique(Self.name(like: operation.identifier) + (route.isOverlap ? "-overlap" : ""))),
            "host": hosts(route.location.host), "path": .text(route.location.path.pattern), "pathType": "exact",
            "match": ["methods": .texts([operation.method])],
        ]
        try append(route: selection + action(for: route.access), from: operation.source)
    }

    private static func name(like identifier: String) -> String {
        Names.valid(identifier.truncated(toBytes: 256)).split(separator: "-").joined(separator: "-")
    }

    private func action(for access: OpenAPIAccess) -> Members {
        let forwarding: Members = ["upstream": .text(upstream), "policies": .texts(options.policies)]
        switch access {
        case .unstated: return forwarding
        // Inherited consumers would make a route without auth invalid.
        case .open: return forwarding + ["auth": .list([]), "consumers": .list([])]
        case .anyOf(let credentials):
            return forwarding + [
                "auth": .texts(credentials.map(\.method).distinct),
                "consumers": .texts(credentials.compactMap(\.consumer).distinct),
            ]
        case .refused: return ["respond": ["status": 403]]
        }
    }

    private mutating func addPreflights(for locations: [OpenAPILocation]) throws(SourceError) {
        let match: Setting = [
            "methods": .texts(["OPTIONS"]), "headers": ["Origin": true, "Access-Control-Request-Method": true],
        ]
        try append("    // CORS preflights, which never carry credentials.")
        try add(["pathType": "exact", "match": match] + action(for: .open), for: locations)
    }

    /// Paths with the same settings share routes, which leaves nearly all of a file's routes to the operations.
    private mutating func add(_ settings: Members, for locations: [OpenAPILocation]) throws(SourceError) {
        for group in locations.grouped(by: \.host) {
            for start in stride(from: 0, to: group.count, by: Self.maxPathsPerRoute) {
                let paths: [String] = group.dropFirst(start).prefix(Self.maxPathsPerRoute).map(\.path.pattern)
                try append(route: ["host": hosts(group[0].host), "path": Self.oneOrMore(paths)] + settings)
            }
        }
    }

    private func hosts(_ own: String?) -> Setting? { own.map(Setting.text) ?? Self.oneOrMore(options.hosts) }

    private static func oneOrMore(_ texts: [String]) -> Setting? { texts.count == 1 ? .text(texts[0]) : .texts(texts) }

    private mutating func append(route: Members, from source: Directive? = nil) throws(SourceError) {
        routeCount += 1
        guard routeCount <= GatewayConfiguration.Limit.routes else {
            throw SourceError(source?.line ?? firstLine, Self.tooManyRoutes)
        }
        try append("    \(Setting.object(route).written(column: 4, indent: "    ")),", from: source)
    }

    private mutating func append(_ lines: String, from source: Directive? = nil) throws(SourceError) {
        text += lines + "\n"
        sources += repeatElement(source, count: lines.utf8.count { byte in byte == .lineFeed } + 1)
        guard text.utf8.count <= JSON5Parser.Limit.bytes else {
            throw SourceError(
                source?.line ?? firstLine,
                "a part can have at most \(JSON5Parser.Limit.bytes >> 20) MiB; split the document")
        }
    }
}
