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
        var sample: SampleRequest

        var scheme: String { listener.tls == nil ? "http" : "https" }
        var origin: String { "\(scheme)://\(sample.host):\(listener.port)" }
    }

    /// Browsers give up after 20 redirects, but no intended chain is half as long.
    private static let maxRedirects: Int = 10
    private static let maxLocationBytes: Int = 1024

    private let finder: RouteFinder
    private var configuration: GatewayConfiguration { finder.configuration }

    init(_ finder: RouteFinder) { self.finder = finder }

    /// Returns where a browser's request ends, for each listener that has a route for it.
    func destinations(of sample: SampleRequest) -> [Destination] {
        var browsing: SampleRequest = sample
        browsing.fields.merge(BrowserRequest.fields) { own, _ in own }
        return configuration.httpListeners.compactMap { listener in
            let request = Request(listener: listener, sample: browsing)
            return entry(for: request) == nil ? nil : follow(request)
        }
    }

    private func follow(_ first: Request) -> Destination {
        var request: Request = first
        for _ in 0..<Self.maxRedirects {
            let entry: RouteFinder.Choice? = entry(for: request)
            if entry?.route.precedesRedirects != true,
                let secure = configuration.listeners.first(where: { $0.name == request.listener.redirectTo })
            {
                request.listener = secure
                continue
            }
            guard let entry else { return .unserved(url: request.sample.host + request.sample.path) }
            guard let redirect = entry.route.redirect else {
                let lostSlash: Bool =
                    request.sample.host == first.sample.host && request.sample.path + "/" == first.sample.path
                return lostSlash && entry.route.addsSlashToDirectories ? .loop : .served
            }
            guard !entry.route.mayChangeItsConditions, let url = location(redirect, for: request, from: entry) else {
                return .served
            }
            let host: String = url.hostPort.host.lowercased()
            guard host == request.sample.host || finder.index.names(host) else { return .otherServer(host: host) }
            guard let listener = listener(for: url) else {
                // A proxy in front of the gateway may serve the other scheme or port.
                let proxies: TrustedProxies = request.listener.proxies ?? configuration.clients.proxies
                return proxies.networks.isEmpty ? .unserved(url: "\(url)") : .served
            }
            (request.listener, request.sample.host) = (listener, host)
            request.sample.path = String(url.target.prefix { $0 != "?" })
            if !redirect.keepsQuery {
                for case .parameter(let name) in request.sample.fields.keys {
                    request.sample.fields[.parameter(name)] = nil
                }
            }
            if redirect.status < 307 { request.sample.method = "GET" }
        }
        return .loop
    }

    private func entry(for request: Request) -> RouteFinder.Choice? {
        finder.choice(for: request.sample, on: request.listener.name)
    }

    /// A router or a container runtime may map a standard port to the listener's.
    private func listener(for url: HTTPURL) -> Listener? {
        let candidates: [Listener] = configuration.httpListeners.filter { ($0.tls != nil) == url.isHTTPS }
        let hasStandardPort: Bool = url.hostPort.port == (url.isHTTPS ? 443 : 80)
        return candidates.first { $0.ports.contains(url.hostPort.port) } ?? (hasStandardPort ? candidates.first : nil)
    }

    private func location(_ redirect: RouteRedirect, for request: Request, from entry: RouteFinder.Choice) -> HTTPURL? {
        let pattern: PathPattern = PathPattern(entry.route.paths[entry.place.path])
        let path: String = String(decoding: PathNormalizer.normalizedForm(of: request.sample.path), as: UTF8.self)
        let segments: [Substring] = Array(path.split(separator: "/", omittingEmptySubsequences: false).dropFirst())
        let rest: ArraySlice<Substring> = entry.key.isExact ? [] : segments.dropFirst(pattern.prefixSegments.count)
        var location: String = ""
        for part in redirect.to.parts where !location.contains("?") {
            switch part {
            case .text(let text): location += text
            case .variable(.scheme): location += request.scheme
            case .variable(.host): location += request.sample.host
            case .variable(.port): location += "\(request.listener.port)"
            case .variable(.path): location += request.sample.path
            case .variable(.rest): location += rest.map { "/\($0)" }.joined()
            case .capture(let capture) where capture.source == .pathParameter:
                let index: Int? = pattern.parameters.first { parameter in parameter.name == capture.name }?.index
                location += index.flatMap { segments.dropFirst($0).first } ?? ""
            case .variable(.query): break
            case .variable, .capture, .secret: return nil
            }
            // Placeholders can multiply the length at each redirect.
            guard location.utf8.count <= Self.maxLocationBytes else { return nil }
        }
        return HTTPURL(location.hasPrefix("/") ? request.origin + location : location)
    }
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
        return !match.headers.allSatisfy { $0.testsHost || BrowserRequest.fields[.header($0.name.lowercased())] != nil }
    }
}

extension RouteRedirect {
    var keepsPath: Bool { to.parts.contains(.variable(.path)) || to.parts.contains(.variable(.rest)) }
    var keepsQuery: Bool { to.parts.contains(.variable(.query)) }
}
