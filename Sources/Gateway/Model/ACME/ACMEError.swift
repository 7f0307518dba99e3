import HTTP
import Posix
import TLS

/// The reason why a certificate could not be obtained from an ACME server, with a hint for the operator.
package enum ACMEError: Error, Sendable, CustomStringConvertible {
    /// The HTTP request to the ACME server failed without a response.
    case unreachable(HTTPClientError)
    case refused(ACMEProblem, retryAfter: Nanoseconds?)
    /// The ACME server has deactivated or forgotten the account.
    case accountRefused(ACMEProblem)
    /// The ACME server could not validate control of the domain name.
    case validationFailed(ACMEProblem, ACMEChallenge.Kind?)
    /// The validation has failed so far, but the ACME server keeps the challenge open (RFC 8555 section 8.2).
    case validationStalled(ACMEProblem, ACMEChallenge.Kind)
    case orderInvalid(ACMEProblem?)
    /// The ACME server offers no challenge type that this gateway can respond to.
    case noSupportedChallenge(offered: [String])
    case unknownProfile(String, offered: [String])
    case needsExternalAccount
    /// The response of the ACME server does not conform to RFC 8555.
    case unexpectedResponse(String)
    case unusableCertificate(TLSError)
    /// The new certificate has expired or is due for renewal already.
    case dueOnArrival(expiry: WallTime)
    case dnsFailed(String)
    /// The replicated state has no room for the result of a step.
    case notStored(String)
    case tooManyOrders(perHour: Int)
    case tlsError(TLSError)
    /// The ACME order did not complete in time. A later attempt resumes it.
    case timedOut

    package var description: String {
        switch self {
        case .unreachable(let error): "cannot reach the ACME server: \(error)"
        case .refused(let problem, _): "the ACME server rejected the request: \(problem)"
        case .accountRefused(let problem): "the ACME server rejected the account: \(problem)"
        case .validationFailed(let problem, _), .validationStalled(let problem, _):
            "the ACME server could not verify the name: \(problem)"
        case .orderInvalid(let problem):
            "the ACME server declared the order invalid: \(problem?.description ?? "no reason given")"
        case .noSupportedChallenge(let offered): "the ACME server offers only \(Self.list(offered))"
        case .unknownProfile(let profile, let offered):
            "the ACME server has no profile \(profile)" + (offered.isEmpty ? "" : ", only \(Self.list(offered))")
        case .needsExternalAccount: "the ACME server requires an external account"
        case .unexpectedResponse(let detail): "unexpected response from the ACME server: \(detail)"
        case .unusableCertificate(let error): "the ACME server issued an unusable certificate: \(error)"
        case .dueOnArrival(let expiry): "the certificate that was just issued is only valid until \(expiry)"
        case .dnsFailed(let reason): "cannot publish the dns-01 challenge: \(reason)"
        case .notStored(let reason): "the cluster cannot store the order: \(reason)"
        case .tooManyOrders(let limit): "the limit of \(counted(limit, "order")) per hour is reached"
        case .tlsError(let error): "\(error)"
        case .timedOut: "the ACME server did not finish in time"
        }
    }

    package var hint: String {
        switch self {
        case .unreachable(let error):
            switch error.source {
            case .local: "check acme.authority"
            case .network: "allow outbound HTTPS to it, and check acme.directory"
            case .server: "check acme.directory and acme.authority"
            }
        // Let's Encrypt reports a paused name as a rate limit without an end.
        case .refused(let problem, retryAfter: nil) where problem.kind == .rateLimited:
            "if the message links to a page that unpauses the name, correct its DNS records and open that; otherwise wait"
        case .refused(let problem, _):
            problem.kind.hint ?? (problem.kind == .unauthorized ? Self.accountHint : Self.retryHint)
        case .accountRefused: Self.accountHint
        case .validationFailed(let problem, let kind): problem.kind.hint ?? Self.hint(forFailed: kind)
        case .validationStalled(let problem, let kind): problem.kind.hint ?? Self.hint(forFailed: kind)
        case .orderInvalid(let problem): problem?.kind.hint ?? "check the name's CAA records and the CA's status page"
        case .noSupportedChallenge(let offered):
            if offered.contains(ACMEChallenge.Kind.http.rawValue) {
                "add a listener without tls for port 80, and do not set acme.dns"
            } else {
                offered.contains(ACMEChallenge.Kind.dns.rawValue) ? "set acme.dns" : "use another ACME server"
            }
        case .unknownProfile: "correct or remove acme.profile"
        case .needsExternalAccount: "set acme.externalAccount"
        case .unexpectedResponse, .unusableCertificate: "check acme.directory"
        case .dueOnArrival: "check the leader's clock and the CA's certificate lifetime"
        case .dnsFailed: "check acme.dns"
        case .notStored: "use fewer names or ACME servers"
        case .tooManyOrders: "wait, or raise acme.ordersPerHour"
        case .tlsError: "see the leader's log"
        case .timedOut: Self.retryHint
        }
    }

    private static let retryHint = "no action needed: gwnode will retry"
    private static let accountHint = "check the account's permissions at the CA, or set a new acme.externalAccount"

    private static func hint(forFailed kind: ACMEChallenge.Kind?) -> String {
        kind == .dns
            ? "check that acme.dns updates the name servers that the CA asks, or raise acme.dns.wait"
            : "point the DNS records of the name only to this cluster, and open port 80 or 443 to the internet"
    }

    /// Formats names that an ACME server has chosen.
    private static func list(_ names: [String]) -> String {
        ACMEProblem(detail: names.prefix(8).joined(separator: ", ")).description
    }

    /// The delay that the ACME server requested with `Retry-After`, if any.
    package var retryAfter: Nanoseconds? {
        if case .refused(_, let retryAfter) = self { return retryAfter }
        return nil
    }

    /// Whether the error is fatal to the ACME order, so that the next attempt must create a new order.
    package var endsOrder: Bool {
        switch self {
        case .refused(let problem, _): !problem.kind.isTransient
        case .accountRefused, .validationFailed, .orderInvalid, .noSupportedChallenge, .unknownProfile,
            .unusableCertificate, .dueOnArrival, .notStored, .tooManyOrders, .tlsError:
            true
        case .unreachable, .validationStalled, .needsExternalAccount, .unexpectedResponse, .dnsFailed, .timedOut: false
        }
    }
}
