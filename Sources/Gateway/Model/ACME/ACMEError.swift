import HTTP
import Posix
import TLS

/// The reason why a certificate could not be obtained from an ACME server, with a hint for the operator.
package enum ACMEError: Error, Sendable, CustomStringConvertible {
    /// The HTTP request to the ACME server failed without a response.
    case unreachable(HTTPClientError)
    case refused(ACMEProblem, retryAfter: Nanoseconds?)
    /// The ACME server could not validate control of the domain name.
    case validationFailed(ACMEProblem)
    /// The ACME server offers no challenge type that this gateway can respond to.
    case noSupportedChallenge(offered: [String])
    case needsExternalAccount
    /// The response of the ACME server does not conform to RFC 8555.
    case unexpectedResponse(String)
    case tlsError(TLSError)
    /// The ACME order did not complete in time. A later attempt resumes it.
    case timedOut

    package var description: String {
        switch self {
        case .unreachable(let error): "cannot reach the ACME server: \(error)"
        case .refused(let problem, _): "the ACME server rejected the request: \(problem)"
        case .validationFailed(let problem): "the ACME server could not verify the name: \(problem)"
        case .noSupportedChallenge(let offered): "the ACME server offers only \(offered.joined(separator: ", "))"
        case .needsExternalAccount: "the ACME server requires an external account"
        case .unexpectedResponse(let detail): "unexpected response from the ACME server: \(detail)"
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
        case .refused(let problem, _): problem.kind.hint ?? Self.retryHint
        case .validationFailed(let problem): problem.kind.hint ?? Self.reachabilityHint
        case .noSupportedChallenge: "add a listener without tls for port 80"
        case .needsExternalAccount: "set acme.externalAccount"
        case .unexpectedResponse: "check acme.directory"
        case .tlsError: "see the leader's log"
        case .timedOut: Self.retryHint
        }
    }

    private static let retryHint = "no action needed: gwnode will retry"
    fileprivate static let reachabilityHint =
        "point the DNS records of the name only to this cluster, and open port 80 or 443 to the internet"

    /// The delay that the ACME server requested with `Retry-After`, if any.
    package var retryAfter: Nanoseconds? {
        if case .refused(_, let retryAfter) = self { return retryAfter }
        return nil
    }

    /// Whether the error is fatal to the ACME order, so that the next attempt must create a new order.
    package var endsOrder: Bool {
        switch self {
        case .refused(let problem, _): !problem.kind.isTransient
        case .validationFailed, .noSupportedChallenge, .tlsError: true
        case .unreachable, .needsExternalAccount, .unexpectedResponse, .timedOut: false
        }
    }
}

/// A problem document in which an ACME server reports an error (RFC 8555 section 6.7, RFC 7807).
package struct ACMEProblem: Equatable, Sendable, Codable, CustomStringConvertible {
    package var type: String?
    package var detail: String?
    package var status: Int?
    package var subproblems: [ACMEProblem]?

    package init(type: String? = nil, detail: String? = nil, status: Int? = nil) {
        self.type = type
        self.detail = detail
        self.status = status
    }

    package enum Kind: String, Sendable {
        case accountDoesNotExist, alreadyRevoked, badCSR, badNonce, badPublicKey, badRevocationReason,
            badSignatureAlgorithm, caa, compound, connection, dns, externalAccountRequired, incorrectResponse,
            invalidContact, malformed, orderNotReady, rateLimited, rejectedIdentifier, serverInternal, tls,
            unauthorized, unsupportedContact, unsupportedIdentifier, userActionRequired
        /// An error type that RFC 8555 does not define.
        case other

        /// A fix to suggest to the operator, or nil if the error type alone does not suggest one.
        fileprivate var hint: String? {
            switch self {
            case .dns, .connection, .tls, .incorrectResponse, .unauthorized: ACMEError.reachabilityHint
            case .caa: "allow the CA in the CAA records of the name"
            case .rateLimited: "wait; use the CA's staging directory for tests"
            case .rejectedIdentifier, .unsupportedIdentifier: "remove the name from acme.names"
            case .externalAccountRequired: "set acme.externalAccount"
            case .invalidContact, .unsupportedContact: "correct acme.email"
            case .userActionRequired: "visit the URL in the message"
            case .accountDoesNotExist, .alreadyRevoked, .badCSR, .badNonce, .badPublicKey, .badRevocationReason,
                .badSignatureAlgorithm, .compound, .malformed, .orderNotReady, .serverInternal, .other:
                nil
            }
        }

        /// Whether a retry of the same ACME order can succeed later.
        fileprivate var isTransient: Bool { self == .rateLimited || self == .serverInternal || self == .badNonce }
    }

    package var kind: Kind {
        let prefix = "urn:ietf:params:acme:error:"
        guard let type, type.hasPrefix(prefix) else { return (status ?? 0) >= 500 ? .serverInternal : .other }
        let kind = Kind(rawValue: String(type.dropFirst(prefix.count))) ?? .other
        // A compound problem is classified by its first subproblem.
        return kind == .compound ? subproblems?.first?.kind ?? kind : kind
    }

    package var description: String {
        let text = detail ?? subproblems?.first?.detail ?? type ?? "HTTP status \(status ?? 0)"
        // The ACME server's error text reaches logs and terminals, so truncate it and replace control characters.
        return String(
            text.unicodeScalars.prefix(Self.maxDescriptionScalars).map { $0.value < 0x20 ? " " : Character($0) })
    }

    private static let maxDescriptionScalars = 300
}
