import HTTP
import Model
import Posix

/// A parsed HTTP request that is built from a method, URL and headers instead of being received from a client.
package final class SyntheticRequest {

    let source: UnsafeMutableRawBufferPointer
    let fields = HeaderFieldTable()
    private(set) var head = RequestHead()
    private let arena = MemoryArena()
    package let isSecure: Bool
    /// The port in the URL, or else the default port of its scheme.
    package let port: UInt16
    private let urlHost: String

    /// - Parameters:
    ///   - url: An absolute URL, such as `https://example.org/api?x=1`.
    ///   - headers: Complete header lines, such as `X-Beta: 1`.
    package init(method: String, url: String, headers: [String] = [], limits: HeadLimits = .standard)
        throws(RequestToExplainError)
    {
        guard let scheme = ["http://", "https://"].first(where: { url.lowercased().hasPrefix($0) }) else {
            throw .invalidURL(url)
        }
        let rest = url.dropFirst(scheme.count)
        let authority = rest.prefix { $0 != "/" && $0 != "?" && $0 != "#" }
        let target = rest.dropFirst(authority.count).prefix { $0 != "#" }
        isSecure = scheme == "https://"
        port = HostPort(parsing: String(authority), allowingTrailingDot: true)?.port ?? (isSecure ? 443 : 80)
        urlHost = HostPort(parsing: String(authority), allowingTrailingDot: true)?.host ?? String(authority)
        let hasHost = headers.contains { $0.lowercased().hasPrefix("host:") }
        let lines =
            ["\(method) \(target.hasPrefix("/") ? "" : "/")\(target) HTTP/1.1"]
            + (hasHost ? [] : ["Host: \(authority)"])
            + headers + ["", ""]
        let bytes: [UInt8] = Self.encodingBackslashes(in: Array(lines.joined(separator: "\r\n").utf8))
        source = .allocate(byteCount: bytes.count, alignment: 1)
        source.copyBytes(from: bytes)
        var progress = HeadParseProgress()
        switch RequestParser.parse(source, fields: fields, progress: &progress, limits: limits) {
        case .complete(let head) where head.byteCount == bytes.count: self.head = head
        case .complete, .incomplete: throw .invalidRequest(.invalidFieldValue)
        case .invalid(let error): throw .invalidRequest(error)
        }
    }

    deinit { source.deallocate() }

    private static func encodingBackslashes(in message: [UInt8]) -> [UInt8] {
        message.withUnsafeBytes { bytes in
            guard let encoder = BackslashEncoder(bytes) else { return message }
            var encoded: [UInt8] = [UInt8](repeating: 0, count: encoder.byteCount)
            encoded.withUnsafeMutableBytes(encoder.write(to:))
            return encoded
        }
    }

    /// The name that a client sends as SNI.
    var serverName: [UInt8] { Array(withoutTrailingDot(urlHost).lowercased().utf8) }

    var host: UnsafeRawBufferPointer { bytes.bytes(in: head.host) }

    /// Returns the listener at which the request arrives, or else any for its scheme.
    func listener(in configuration: GatewayConfiguration) -> Listener? {
        let candidates = configuration.httpListeners.filter { ($0.tls != nil) == isSecure }
        if let direct = candidates.first(where: { $0.accepts(host: urlHost, port: port) }) { return direct }
        let behindPassthrough: Listener? = candidates.first { listener in
            serverName.withUnsafeBytes { PassthroughHosts(of: listener, in: configuration)?.leadsHere($0) == true }
        }
        return behindPassthrough ?? candidates.first
    }

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(source) }

    /// Returns the headers as a backend would get them from `peer`, which has no client certificate, before a route edits
    /// them. The result is valid for as long as the request.
    func headers(from peer: IPAddress, _ trusted: TrustedProxies = .none, tracing: CompiledTracingPolicy? = nil)
        -> BackendRequestHeaders
    {
        var context = ForwardingContext(client: peer, scheme: isSecure ? .https : .http, backend: nil)
        let proxies = CompiledTrustedProxies(trusted)
        defer { proxies.deallocate() }
        if let field = proxies.trustedField(of: peer) {
            (context.trustedField, context.trustedProxies) = (field, arena.copy(trusted.networks))
            context.client = proxies.client(behind: peer, bytes, fields, count: head.fieldCount)
        }
        var (trace, generator) = (RequestTraceContext.none, TraceIDGenerator(highSeed: 1, lowSeed: 2))
        if let tracing {
            trace = .decide(head, of: bytes, fields, tracing, isTrusted: context.trustedField != nil, &generator)
        }
        let buffer = UnsafeRawBufferPointer(arena.copy([UInt8](repeating: 0, count: source.count + 4096)))
        return BackendRequestHeaders(
            head, of: bytes, context, trace, nil, headBuffer: UnsafeMutableRawBufferPointer(mutating: buffer))
    }
}

/// Matches requests to routes exactly as the workers do, but without a routing table.
package final class StandaloneRouteMatcher {
    /// The index of a route and the index of the path of that route that matched.
    package struct Match: Sendable {
        package var route: Int
        package var path: Int
        /// Set if a backend could interpret the request's path as that of a route with stricter access rules, in which
        /// case the request is refused.
        package var conflict: Conflict?

        package init(route: Int, path: Int) {
            self.route = route
            self.path = path
        }
    }

    /// Another way in which a backend could interpret a request's path, under which it matches a route with access
    /// rules that the request's own route lacks.
    package struct Conflict: Sendable {
        /// The index of the better-protected route that the request matches if a backend interprets its path
        /// differently.
        package var route: Int
        /// The request's path as a backend might interpret it, for example after decoding `%2F`.
        package var path: String
        /// The path transformations, such as decoding `%2F` or ignoring case, that a backend must combine to arrive at
        /// the better-protected path.
        package var interpretations: [PathInterpretationKind]
        /// Whether the path could stand for any page, in which case `route` and `path` are the request's own.
        package var hasMisplacedScriptName: Bool
        /// Whether the backend must also read another value than the first of a repeated name.
        package var needsRepeatedValue: Bool
    }

    private let arena = MemoryArena()
    private let files: [RouteFileMatchers]
    private let router: Router
    private let matches: [Match]

    package init(
        _ routes: [Route], rateLimits: [RateLimit] = [], providers: [AuthProvider] = [], grants: [PartGrant] = []
    ) {
        files = routes.byFile.map { RouteFileMatchers($0.routes, rateLimits: rateLimits, providers: providers) }
        router = Router(files, grants: grants, in: arena)
        matches = routes.enumerated().flatMap { index, route in
            route.paths.indices.map { Match(route: index, path: $0) }
        }
    }

    /// Returns nil if no route matches the request.
    package func find(_ request: SyntheticRequest, listener: String = "", client: IPAddress = IPAddress(v4: 0))
        -> Match?
    {
        find(request, request.headers(from: client), listener: listener)
    }

    func find(_ request: SyntheticRequest, _ headers: BackendRequestHeaders, listener: String) -> Match? {
        let (head, source, client) = (request.head, request.bytes, headers.context.client)
        var headers = headers
        let listener = StableHash.hash(listener)
        let decision = router.route(
            head, of: source, request.fields, listener: listener, client: client, headers: &headers)
        guard let decision else { return nil }
        var match = matches[Int(decision.planIndex)]
        match.conflict = decision.conflict.map { conflict in
            Conflict(
                route: matches[Int(conflict.planIndex)].route,
                path: String(decoding: conflict.path, as: UTF8.self),
                interpretations: PathInterpretationKind.allCases.filter {
                    !conflict.interpretation.isDisjoint(with: BackendPathInterpretation($0))
                }, hasMisplacedScriptName: conflict.hasMisplacedScriptName,
                needsRepeatedValue: conflict.interpretation.contains(.repeatedValues))
        }
        return match
    }

    /// See `Router.protectedPath`.
    func protectedPath(
        ofFile name: [UInt8], after segments: Int, on match: Match, _ request: SyntheticRequest,
        _ headers: BackendRequestHeaders, listener: String
    ) -> String? {
        guard let planIndex = matches.firstIndex(where: { $0.route == match.route }) else { return nil }
        return name.withUnsafeBytes { name in
            router.protectedPath(
                ofFile: name, after: segments, on: Int32(planIndex), request.head, of: request.bytes, request.fields,
                listener: StableHash.hash(listener), headers: headers
            ).map { String(decoding: $0, as: UTF8.self) }
        }
    }
}

extension StandaloneRouteMatcher.Conflict {
    /// Explains why a request with an ambiguous path is refused, and how the operator can allow it.
    func description(among routes: [Route]) -> String {
        if hasMisplacedScriptName {
            return "the path has the name of the upstream's script outside that script's directory, so Symfony and "
                + "Laravel could serve any page; if your backends do not, remove \"script\" from this route's pathReadings"
        }
        if needsRepeatedValue {
            return "a query parameter, header or cookie is repeated, and another of its values belongs to the route "
                + "\(quoted(routes[route].label)) with other access rules; send it once"
        }
        if interpretations.isEmpty {
            return
                "everyHost would skip the access rules of route \(routes[route].label); give it those rules too, or list its hosts"
        }
        let behaviors = interpretations.map { interpretation in
            switch interpretation {
            case .slashes: "decodes slashes"
            case .parameters: "drops ;parameters"
            case .letterCase: "ignores letter case"
            case .newline: "ignores a final newline"
            case .script: "ignores the name of its script"
            }
        }
        let names = interpretations.map { quoted($0.rawValue) }.joined(separator: " or ")
        return "a backend that \(behaviors.joined(separator: " and ")) reads \(path), which belongs to the route "
            + "\(quoted(routes[route].label)) with other access rules; if your backends do not, remove \(names) from "
            + "this route's pathReadings"
    }
}
