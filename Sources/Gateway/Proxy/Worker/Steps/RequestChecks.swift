import HTTP

/// How a listener sends one request to HTTPS.
struct ListenerRedirect {
    static var none: ListenerRedirect { ListenerRedirect(port: 0) }

    var port: UInt16
    /// Browsers keep a 308 for good, so they would not come back after HTTPS is turned off again.
    var isCacheable: Bool = true
    /// See `GatewayConfiguration.servesProxiedHTTPS`.
    var servesProxiedHTTPS: Bool = false
}

/// The scheme that a client used, as far as its connection and its forwarding fields tell.
enum ReportedScheme {
    case http, https
    /// A peer that is not a trusted proxy says that its client used HTTPS.
    case untrustedHTTPS
}

/// The rules that hold on every route: the body limit, the hosts that a connection may serve, encoded dot segments, the
/// listener's redirect to HTTPS, and Max-Forwards.
struct RequestChecks {
    private let plan: UnsafePointer<RoutePlan>?
    private let gatewayBodyLimit: UInt64
    private let redirect: ListenerRedirect

    /// - Parameter gatewayBodyLimit: The body limit for a request without a plan.
    @inline(__always)
    init(_ plan: UnsafePointer<RoutePlan>?, gatewayBodyLimit: UInt64, redirect: ListenerRedirect) {
        (self.plan, self.gatewayBodyLimit, self.redirect) = (plan, gatewayBodyLimit, redirect)
    }

    @inline(__always)
    func check(
        _ parsed: ParsedRequest, isMisdirected: Bool, lines: @autoclosure () -> HeadWriter, scheme: () -> ReportedScheme
    ) -> StepResult {
        if case .length(let count) = parsed.head.traits.framing, count > plan?.pointee.maxBodyBytes ?? gatewayBodyLimit
        {
            return .respond(.invalidRequest(.bodyTooLarge))
        }
        if isMisdirected { return .respond(.invalidRequest(.misdirected)) }
        if parsed.head.hasEncodedDotSegment, !allowsEncodedDotSegments {
            return .respond(.invalidRequest(.invalidPath))
        }
        if redirect.port != 0, plan?.pointee.features.contains(.bypassesListenerRedirect) != true {
            // A proxy that has terminated TLS would bring the redirected request here again.
            switch scheme() {
            case .http: return redirectToHTTPS(parsed, lines())
            case .untrustedHTTPS: return .respond(.invalidRequest(.untrustedScheme))
            case .https: if !redirect.servesProxiedHTTPS { return .respond(.invalidRequest(.proxyWithoutTLS)) }
            }
        }
        return parsed.head.maxForwards == 0 ? .respond(with: .maxForwardsReached) : .next
    }

    /// A rewrite could complete the dot to `..`, and an auth server could decide on another path than the backend reads.
    private var allowsEncodedDotSegments: Bool {
        plan?.pointee.rewrite?.pointee.joinsSegments != true && plan?.pointee.features.contains(.forwardAuth) != true
    }

    @inline(never)
    private func redirectToHTTPS(_ parsed: ParsedRequest, _ lines: HeadWriter) -> StepResult {
        if parsed.head.host.isEmpty { return .respond(.invalidRequest(.missingHost)) }
        var output = lines
        HTTPSRedirectLocation.write(parsed.head, of: parsed.bytes, port: redirect.port, to: &output)
        if !redirect.isCacheable { output.write("Cache-Control: no-store\r\n") }
        return .respond(with: .httpsRedirect, adding: output)
    }
}
