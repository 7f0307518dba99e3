import Posix

/// A problem document in which an ACME server reports an error (RFC 8555 section 6.7, RFC 7807).
package struct ACMEProblem: Equatable, Sendable, Codable, CustomStringConvertible {
    package var type: String?
    package var detail: String?
    package var status: Int?
    /// A URL with instructions for the operator (RFC 8555 section 7.3.3).
    package var instance: String?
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
        var hint: String? {
            switch self {
            case .caa: "allow the CA in the CAA records of the name"
            case .rateLimited: "wait; use the CA's staging directory for tests"
            case .rejectedIdentifier, .unsupportedIdentifier: "remove the name from acme.names"
            case .externalAccountRequired: "set acme.externalAccount"
            case .invalidContact, .unsupportedContact: "correct acme.email"
            case .userActionRequired: "visit the URL in the message"
            case .accountDoesNotExist, .alreadyRevoked, .badCSR, .badNonce, .badPublicKey, .badRevocationReason,
                .badSignatureAlgorithm, .compound, .malformed, .orderNotReady, .serverInternal, .other,
                .dns, .connection, .tls, .incorrectResponse, .unauthorized:
                nil
            }
        }

        /// Whether a retry of the same ACME order can succeed later.
        var isTransient: Bool { self == .rateLimited || self == .serverInternal || self == .badNonce }
    }

    package var kind: Kind {
        let prefix = "urn:ietf:params:acme:error:"
        guard let type, type.hasPrefix(prefix) else {
            return status == 429 ? .rateLimited : (status ?? 0) >= 500 ? .serverInternal : .other
        }
        let kind = Kind(rawValue: String(type.dropFirst(prefix.count))) ?? .other
        // A compound problem is classified by its first subproblem.
        return kind == .compound ? subproblems?.first?.kind ?? kind : kind
    }

    package var description: String {
        // No punctuation directly follows a detail, because it may end with a link.
        let details = ([detail] + (subproblems ?? []).prefix(3).map(\.detail)).compactMap(\.self)
        let summary = type ?? status.map { "HTTP status \($0)" } ?? "no reason given"
        var text = details.isEmpty ? summary : details.joined(separator: " - ")
        if let instance, instance.hasPrefix("http") { text += " - see \(instance)" }
        // The text reaches logs and terminals, so it must not contain control characters.
        let printable = text.unicodeScalars.prefix(Self.maxScannedScalars).map {
            $0.value < 0x20 || 0x7f...0x9f ~= $0.value ? " " : Character($0)
        }
        return String(printable).shortenedKeepingLinks(toBytes: Self.maxDescriptionBytes)
    }

    private static let maxScannedScalars = 16_384
    private static let maxDescriptionBytes = 1_900
}

extension String {
    /// Shortens a message by dropping the end of its prose, because a link is useless unless it is whole.
    package func shortenedKeepingLinks(toBytes limit: Int) -> String {
        if utf8.count <= limit { return self }
        let words = split(separator: " ")
        var ending = " ..."
        for link in words where link.contains("://") && ending.utf8.count + 1 + link.utf8.count <= limit {
            ending += " \(link)"
        }
        let prose = words.filter { !$0.contains("://") }.joined(separator: " ")
        return prose.truncated(toBytes: limit - ending.utf8.count) + ending
    }
}
