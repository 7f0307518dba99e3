import Posix
import TLS

/// Why there is no certificate from an authority, and what helps.
package enum ACMEFailure: Error, Sendable, CustomStringConvertible {
    /// The authority itself can not be asked.
    case unreachable(HTTPCallFailure)
    case refused(ACMEProblem, retryAfter: Nanoseconds?)
    /// It did not find what it was to find under the name.
    case unproven(ACMEProblem)
    /// The authority offers none that this gateway can answer.
    case noChallenge(offered: [String])
    case needsExternalAccount
    /// Its answer is not of RFC 8555.
    case unexpected(String)
    case unusable(TLSFailure)
    /// It did not come to an end, and goes on another time.
    case timedOut

    /// What is wrong.
    package var description: String {
        switch self {
        case .unreachable(let failure): "cannot reach the ACME server: \(failure)"
        case .refused(let problem, _): "the ACME server refuses: \(problem)"
        case .unproven(let problem): "the ACME server could not verify the name: \(problem)"
        case .noChallenge(let offered): "the ACME server offers only \(offered.joined(separator: ", "))"
        case .needsExternalAccount: "the ACME server needs an external account"
        case .unexpected(let what): "unexpected answer of the ACME server: \(what)"
        case .unusable(let failure): "\(failure)"
        case .timedOut: "the ACME server did not finish in time"
        }
    }

    /// What helps.
    package var help: String {
        switch self {
        case .unreachable(let failure):
            switch failure.party {
            case .here: "check acme.authority"
            case .network: "allow HTTPS to it, and check acme.directory"
            case .server: "check acme.directory and acme.authority"
            }
        case .refused(let problem, _): problem.kind.help ?? Self.patience
        case .unproven(let problem): problem.kind.help ?? Self.reachability
        case .noChallenge: "add a listener without tls for port 80"
        case .needsExternalAccount: "set acme.externalAccount"
        case .unexpected: "check acme.directory"
        case .unusable: "see the log of the leader"
        case .timedOut: Self.patience
        }
    }

    private static let patience = "nothing to do: it is tried again"
    fileprivate static let reachability =
        "let the DNS records of the name point to this cluster only, and the internet reach its port 80 or 443"

    /// For how long the authority wants not to be asked.
    package var pause: Nanoseconds? {
        if case .refused(_, let pause) = self { return pause }
        return nil
    }

    /// Whether nothing can come of the order any more.
    package var endsOrder: Bool {
        switch self {
        case .refused(let problem, _): !problem.kind.isPassing
        case .unproven, .noChallenge, .unusable: true
        case .unreachable, .needsExternalAccount, .unexpected, .timedOut: false
        }
    }
}

/// An error that an ACME server reports (RFC 8555, section 6.7, and RFC 7807).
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
        /// None that RFC 8555 has.
        case other

        /// Nil where the kind alone tells nothing.
        fileprivate var help: String? {
            switch self {
            case .dns, .connection, .tls, .incorrectResponse, .unauthorized: ACMEFailure.reachability
            case .caa: "allow the authority in the CAA records of the name"
            case .rateLimited: "wait; use the authority's staging directory for tests"
            case .rejectedIdentifier, .unsupportedIdentifier: "leave the name out of acme.names"
            case .externalAccountRequired: "set acme.externalAccount"
            case .invalidContact, .unsupportedContact: "correct acme.email"
            case .userActionRequired: "open the address in the message"
            case .accountDoesNotExist, .alreadyRevoked, .badCSR, .badNonce, .badPublicKey, .badRevocationReason,
                .badSignatureAlgorithm, .compound, .malformed, .orderNotReady, .serverInternal, .other:
                nil
            }
        }

        /// The same order can succeed later.
        fileprivate var isPassing: Bool { self == .rateLimited || self == .serverInternal || self == .badNonce }
    }

    package var kind: Kind {
        let prefix = "urn:ietf:params:acme:error:"
        guard let type, type.hasPrefix(prefix) else { return (status ?? 0) >= 500 ? .serverInternal : .other }
        let kind = Kind(rawValue: String(type.dropFirst(prefix.count))) ?? .other
        // A compound problem is what its first part is.
        return kind == .compound ? subproblems?.first?.kind ?? kind : kind
    }

    package var description: String {
        let text = detail ?? subproblems?.first?.detail ?? type ?? "HTTP status \(status ?? 0)"
        // It goes into logs, and onto terminals.
        return String(text.unicodeScalars.prefix(Self.shownScalars).map { $0.value < 0x20 ? " " : Character($0) })
    }

    private static let shownScalars = 300
}
