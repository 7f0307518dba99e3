import HTTP

/// The rules that hold on every route: the body limit, the hosts that a connection may serve, the listener's redirect
/// to HTTPS, and Max-Forwards.
struct RequestChecks {
    private let plan: UnsafePointer<RoutePlan>?
    private let gatewayBodyLimit: UInt64
    private let redirectPort: UInt16

    /// - Parameters:
    ///   - gatewayBodyLimit: The body limit for a request without a plan.
    ///   - redirectPort: See `ListenerSettings.redirectPort`.
    @inline(__always)
    init(_ plan: UnsafePointer<RoutePlan>?, gatewayBodyLimit: UInt64, redirectPort: UInt16) {
        (self.plan, self.gatewayBodyLimit, self.redirectPort) = (plan, gatewayBodyLimit, redirectPort)
    }

    @inline(__always)
    func check(_ parsed: ParsedRequest, isMisdirected: Bool, lines: @autoclosure () -> HeadWriter) -> StepResult {
        if case .length(let count) = parsed.head.traits.framing, count > plan?.pointee.maxBodyBytes ?? gatewayBodyLimit
        {
            return .respond(.invalidRequest(.bodyTooLarge))
        }
        if isMisdirected { return .respond(.invalidRequest(.misdirected)) }
        if redirectPort != 0, plan?.pointee.features.contains(.bypassesListenerRedirect) != true {
            return redirectToHTTPS(parsed, lines())
        }
        return parsed.head.maxForwards == 0 ? .respond(with: .maxForwardsReached) : .next
    }

    @inline(never)
    private func redirectToHTTPS(_ parsed: ParsedRequest, _ lines: HeadWriter) -> StepResult {
        if parsed.head.host.isEmpty { return .respond(.invalidRequest(.missingHost)) }
        var output = lines
        HTTPSRedirectLocation.write(parsed.head, of: parsed.bytes, port: redirectPort, to: &output)
        return .respond(with: .httpsRedirect, adding: output)
    }
}
