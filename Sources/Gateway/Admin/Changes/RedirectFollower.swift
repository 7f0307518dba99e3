import Configuration
import HTTP
import Model
import Posix

/// Follows the gateway's own redirects as a browser would.
struct RedirectFollower {
    enum Destination: Equatable {
        /// A route responds without a redirect, or the target depends on the client.
        case served
        case loop
        /// The host is the gateway's, but no listener or route serves the URL.
        case unserved(url: String)
        case otherServer(host: String)
    }

    private struct Request {
        var listener: Listener
        var host: String
        var sample: SampleRequest

        var scheme: String { listener.tls == nil ? "http" : "https" }
        var origin: String { "\(scheme)://\(host):\(listener.port)" }
    }

    /// Browsers give up after 20 redirects, but no intended chain is half as long.
    private static let maxRedirects: Int = 10
    private static let maxLocationBytes: Int = 1024

    private let configuration: GatewayConfiguration
    private let matchesHostsByExpression: Bool
    /// The routes by their host, and by their path up to its first parameter in lowercase.
    private var entries: [HostPattern: [String: [RouteLookup.Entry]]] = [:]

    init(_ configuration: GatewayConfiguration) {
        self.configuration = configuration
        matchesHostsByExpression = configuration.routes.contains { $0.match.headers.contains(where: \.testsHost) }
        for route in configuration.routes {
            for path in route.paths {
                let start: String =
                    "/" + path.prefix { $0 != "{" }.split(separator: "/").joined(separator: "/").lowercased()
                for host in route.hosts {
                    let key = RouteKey(host: host, path: path, isExact: route.pathType == .exact, match: route.match)
                    entries[host, default: [:]][start, default: []].append((key, route))
                }
            }
        }
    }

    /// Returns where the requests end, for each listener that has a route for them.
    func destinations(of requests: RouteKey) -> [Destination] {
        let sample = SampleRequest(among: requests)
        return configuration.httpListeners.compactMap { listener in
            let request = Request(listener: listener, host: requests.host.sampleName, sample: sample)
            return entry(for: request) == nil ? nil : follow(request)
        }
    }

    private func follow(_ first: Request) -> Destination {
        var request: Request = first
        for _ in 0..<Self.maxRedirects {
            let entry: RouteLookup.Entry? = entry(for: request)
            if entry?.route.precedesRedirects != true,
                let secure = configuration.listeners.first(where: { $0.name == request.listener.redirectTo })
            {
                request.listener = secure
                continue
            }
            guard let entry else { return .unserved(url: request.host + request.sample.path) }
            guard let redirect = entry.route.redirect else {
                let lostSlash: Bool = request.host == first.host && request.sample.path + "/" == first.sample.path
                return lostSlash && entry.route.addsSlashToDirectories ? .loop : .served
            }
            guard !entry.route.mayChangeItsConditions, let url = location(redirect, for: request, from: entry) else {
                return .served
            }
            let host: String = url.hostPort.host.lowercased()
            guard host == request.host || isNamed(host) else { return .otherServer(host: host) }
            guard let listener = listener(for: url) else {
                // A proxy in front of the gateway may serve the other scheme or port.
                let proxies: TrustedProxies = request.listener.proxies ?? configuration.clients.proxies
                return proxies.networks.isEmpty ? .unserved(url: "\(url)") : .served
            }
            (request.listener, request.host) = (listener, host)
            request.sample.path = String(url.target.prefix { $0 != "?" })
            if !redirect.keepsQuery { request.sample.assumed.query = [] }
            if redirect.status < 307 { request.sample.method = "GET" }
        }
        // A sample request does not meet conditions on Host, so such a route may end the chain.
        return matchesHostsByExpression ? .served : .loop
    }

    private func entry(for request: Request) -> RouteLookup.Entry? {
        let key = RouteKey(
            host: .exact(request.host), path: request.sample.path.lowercased(), isExact: true, match: .all)
        var best: RouteLookup.Entry?
        for byPath in key.enclosingHosts.compactMap({ entries[$0] }) {
            let candidates: [RouteLookup.Entry] = key.enclosingPaths.flatMap { start in
                byPath[start, default: []].sorted { $0.key.path.count > $1.key.path.count }
            }
            for entry in candidates where best.map({ RouteLookup.precedes(entry, $0) }) ?? true {
                let route: Route = entry.route
                guard route.listeners.isEmpty || route.listeners.contains(request.listener.name),
                    request.sample.match(PathPattern(entry.key.path), of: route) != nil,
                    request.sample.meets(route.match)
                else { continue }
                best = entry
            }
        }
        return best
    }

    private func isNamed(_ host: String) -> Bool {
        let key = RouteKey(host: .exact(host), path: "/", isExact: false, match: .all)
        return key.enclosingHosts.contains { $0 != .any && entries[$0] != nil }
    }

    /// A router or a container runtime may map a standard port to the listener's.
    private func listener(for url: HTTPURL) -> Listener? {
        let candidates: [Listener] = configuration.httpListeners.filter { ($0.tls != nil) == url.isHTTPS }
        let hasStandardPort: Bool = url.hostPort.port == (url.isHTTPS ? 443 : 80)
        return candidates.first { $0.ports.contains(url.hostPort.port) } ?? (hasStandardPort ? candidates.first : nil)
    }

    private func location(_ redirect: RouteRedirect, for request: Request, from entry: RouteLookup.Entry) -> HTTPURL? {
        guard let match = request.sample.match(PathPattern(entry.key.path), of: entry.route) else { return nil }
        var location: String = ""
        for part in redirect.to.parts where !location.contains("?") {
            switch part {
            case .text(let text): location += text
            case .variable(.scheme): location += request.scheme
            case .variable(.host): location += request.host
            case .variable(.port): location += "\(request.listener.port)"
            case .variable(.path): location += request.sample.path
            case .variable(.rest): location += match.rest
            case .capture(let capture) where capture.source == .pathParameter:
                location += match.parameters[capture.name] ?? ""
            case .variable(.query): break
            case .variable, .capture, .secret: return nil
            }
            // Placeholders can multiply the length at each redirect.
            guard location.utf8.count <= Self.maxLocationBytes else { return nil }
        }
        return HTTPURL(location.hasPrefix("/") ? request.origin + location : location)
    }
}

extension HostPattern {
    /// A name that matches the pattern.
    fileprivate var sampleName: String { description.hasPrefix("*") ? "any" + description.dropFirst() : description }
}

extension Route {
    var redirect: RouteRedirect? { if case .redirect(let redirect) = action { redirect } else { nil } }

    /// With `extensions`, a path without the slash is probably a page.
    fileprivate var addsSlashToDirectories: Bool {
        guard case .files(let files) = action else { return false }
        return files.extensions.isEmpty
    }

    /// Whether the redirect may set the cookie or the parameter that it tests, or makes a proxy send other headers.
    fileprivate var mayChangeItsConditions: Bool {
        if !match.cookies.isEmpty, behavior.responseHeaders.editedNames.contains("set-cookie") { return true }
        if !match.query.isEmpty, redirect?.to.texts.contains(where: { $0.contains("=") }) == true { return true }
        return !match.headers.allSatisfy { SampleRequest.isSentByBrowsers($0.name) }
    }
}

extension RouteRedirect {
    var keepsPath: Bool { to.parts.contains(.variable(.path)) || to.parts.contains(.variable(.rest)) }
    var keepsQuery: Bool { to.parts.contains(.variable(.query)) }
}
