import HTTP
import Model
import Posix
import TLS

/// The schema of a route's action, which one of the keys `upstream`, `split`, `redirect`, `respond` and `files`
/// specifies. `files` can also precede the first two.
enum RouteActionSchema {
    static let upstream = SchemaField<String?>.optional(
        "upstream", Schema<String>.upstreamName, parts: .within([.upstreams, .backends]),
        "Name of the upstream that serves the requests, or a single backend's host and port, URL or Unix socket."
    ).example("\"10.0.0.11:3000\"")

    static let split = SchemaField<[WeightedUpstream]?>.optional(
        "split", Schema<[WeightedUpstream]>.split, parts: .allowed,
        "Split clients across several upstreams by weight. Each client stays on one until the weights change."
    ).example("[{ upstream: \"stable\", weight: 95 }, { upstream: \"beta\", weight: 5 }]")

    static let redirect = SchemaField<RouteRedirect?>.optional(
        "redirect", Schema<RouteRedirect>.redirect, parts: .allowed, "Redirect clients to another URL."
    ).example("{ to: \"https://www.example.org{path}{query}\" }")

    static let respond = SchemaField<FixedRouteResponse?>.optional(
        "respond", Schema<FixedRouteResponse>.respond, parts: .allowed, "Respond directly, without a backend."
    ).example("{ status: 503, body: \"Back at noon.\" }")

    static let files = SchemaField<RouteFiles?>.optional(
        "files", Schema<RouteFiles>.files, parts: .refused,
        "Serve the files of a directory. A string is short for its root. With upstream or split, backends get the "
            + "requests that have no file."
    ).example("{ root: \"/srv/app\", fallback: \"/index.html\" }")

    static let group = {
        let group = SchemaFieldGroup(upstream, split, redirect, respond, files) {
            (action: action($0, $1, $2, $3, $4), files: $4)
        }
        let keys = group.fields.map(\.key)
        return SchemaFieldGroup<(action: RouteAction, filesFirst: RouteFiles?)>(group.fields) { members, reader in
            let result = group.read(members, &reader)
            let hasUpstream = members[upstream.key] != nil || members[split.key] != nil
            let presentKeys = keys.filter { members[$0] != nil && !(hasUpstream && $0 == files.key) }
            guard let key = presentKeys.last, presentKeys.count == 1 else {
                reader.report(
                    at: presentKeys.last.flatMap { members[$0]?.offset } ?? (members["path"] ?? members["host"])?.offset
                        ?? 0,
                    presentKeys.isEmpty
                        ? "the route has no upstream, redirect or response"
                        : "has \(presentKeys.joined(separator: " and "))",
                    "use one of \(keys.joined(separator: ", "))")
                return nil
            }
            if key == redirect.key || key == respond.key { rejectBackendOnlyKeys(members, &reader) }
            if key == files.key { rejectKeysUnusedByFiles(members, &reader) }
            if hasUpstream, let node = members[files.key] {
                reader.inside(key: files.key) { reader in
                    if result?.files?.sendsPHPSources == true {
                        reader.report(
                            at: node.offset, "a route with an upstream never sends PHP sources",
                            "remove sendPHPSources, or give the sources a route without an upstream")
                    }
                    guard result?.files?.fallback != nil else { return }
                    reader.report(
                        at: node.offset, "the upstream gets the requests without a file", "remove fallback or notFound")
                }
            }
            return result?.action.map { ($0, hasUpstream ? result?.files : nil) }
        }
    }()

    @Sendable private static func action(
        _ upstream: String?, _ split: [WeightedUpstream]?, _ redirect: RouteRedirect?, _ respond: FixedRouteResponse?,
        _ files: RouteFiles?
    ) -> RouteAction? {
        if let upstream { return .upstream(upstream) }
        if let split { return .split(split) }
        if let redirect { return .redirect(redirect) }
        if let files { return .files(files) }
        return respond.map { .respond($0) }
    }

    private static func rejectKeysUnusedByFiles(_ members: [String: JSON5Value], _ reader: inout SchemaReadingContext) {
        for key in InheritableRouteSettings.keysUnusedByFiles.sorted() {
            guard let value = members[key], key != "requestHeaders" || !value.onlyKeepsHeaders else { continue }
            let hint =
                switch key {
                case "cache": "remove it: small files are kept in memory anyway, and responseHeaders sets Cache-Control"
                case "rewrite": "remove it: what follows the route's path is looked up in files.root"
                default: "remove it"
                }
            reader.inside(key: key) { $0.report(at: value.offset, "the route serves files and has no backend", hint) }
        }
    }

    private static func rejectBackendOnlyKeys(_ members: [String: JSON5Value], _ reader: inout SchemaReadingContext) {
        for key in InheritableRouteSettings.backendOnlyKeys.sorted() {
            guard let value = members[key], key != "requestHeaders" || !value.onlyKeepsHeaders else { continue }
            reader.inside(key: key) { $0.report(at: value.offset, "the route has no backend", "remove it") }
        }
    }
}

extension Schema where Value == [WeightedUpstream] {
    static let split = array(
        of: Schema<WeightedUpstream>.object(upstream, weight, make: WeightedUpstream.init), count: 2...16
    ).rule(
        { $0.contains { $0.weight > 0 } }, message: "all weights are 0", hint: "give one of them a weight above 0")

    private static var upstream: SchemaField<String> {
        .required(
            "upstream", .upstreamName.distinct(), parts: .within([.upstreams, .backends]), "Name of the upstream."
        ).example("\"beta\"")
    }

    private static var weight: SchemaField<Int> {
        .optional(
            "weight", .integer(0...1000), default: 1, parts: .allowed,
            "Share of clients relative to the other upstreams. `gwnode route weight` changes it."
        ).example("5")
    }
}

extension Schema where Value == String {
    /// The schema of a reference to an upstream: its name, or the address of a single backend as a shorthand.
    static var upstreamName: Schema {
        let nameSchema = name.reference(to: "upstreams[].name", "upstream")
        let address = Schema<HostPort>.backendAddress
        let expected = "the name of an upstream, or \(address.shape.summary)"
        return Schema(.scalar(expected), write: { quoted($0) }) { node, reader in
            if node.namesUnixSocket { return Schema<UnixSocketPath>.unixSocket.read(node, &reader)?.description }
            guard case .string(let text) = node.content, text.contains(":") else {
                return nameSchema.read(node, &reader)
            }
            if let url = try? HTTPURL(backend: text) { return url.upstreamName }
            return address.read(node, &reader)?.description
        }
    }
}

extension GatewayConfiguration {
    /// Returns the implicit single-backend upstreams for routes, listeners and `needs` that give an address instead of an
    /// upstream name.
    static func upstreams(namedByAddressIn routes: [Route], _ listeners: [Listener] = [], needs: [String] = [])
        -> [Upstream]
    {
        let forwarded = Set(listeners.flatMap { $0.forwarding?.upstreams ?? [] })
        // Nothing need listen on the first port of a range, so it is not checked.
        let withOwnPort = listeners.compactMap(\.forwarding).filter { !$0.keepsPort }.flatMap(\.upstreams)
        let checked = Set(withOwnPort + needs + routes.flatMap(\.upstreamsAndMirror))
        return forwarded.union(checked).sorted().compactMap { name in
            if let socket = try? UnixSocketPath(address: name) {
                return Upstream(name: name, backends: [Backend(socket: socket)])
            }
            let health: HealthCheck? = checked.contains(name) ? .standard : nil
            let url = HTTPURL(name, allowingTrailingDot: true)
            guard let hostPort = url?.hostPort ?? HostPort(parsing: name, allowingTrailingDot: true) else { return nil }
            let tls = url?.isHTTPS == true ? TLSClientSettings() : nil
            if let address = hostPort.numericAddress {
                return Upstream(name: name, backends: [Backend(address: address)], health: health, tls: tls)
            }
            return Upstream(
                name: name, algorithm: forwarded.contains(name) ? .leastConnections : .roundRobin, backends: [],
                health: health, tls: tls, names: [BackendDNSName(host: hostPort.host, port: hostPort.port)])
        }
    }
}
