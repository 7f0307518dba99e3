import Model
import Posix
import Raft
import TLS

/// The replicated ACME state: the issued certificates and everything that a new leader needs to resume an order.
/// Private keys are stored encrypted (sealed).
package struct ReplicatedACMEState: Equatable, Sendable {
    /// The ACME accounts, keyed by the CA's directory URL. All account keys are sealed with the same encryption key.
    package internal(set) var accounts: [String: ACMEAccount] = [:]
    /// The ACME certificate order in progress. The cluster runs at most one order at a time.
    package internal(set) var order: ACMEOrderRecord?
    /// The issued certificates, keyed by the single host name that each covers.
    package internal(set) var entries: [String: IssuedACMECertificate] = [:]
    /// The failures to issue or renew a certificate since the last success, keyed by host name.
    package internal(set) var failures: [String: ACMEFailureRecord] = [:]
    /// The Raft term of the leader that last changed the ACME state. Changes from earlier terms are refused.
    package internal(set) var term = Term.zero

    package init() {}

    package enum Limit {
        package static let accounts = 16
        package static let urlBytes = 2_048
        /// The maximum size of a certificate together with its intermediates.
        package static let chainBytes = 32 << 10
        package static let keyBytes = 8 << 10
        package static let textBytes = 512
    }

    /// The ID of the encryption key that the private keys are sealed with, or nil if nothing is sealed yet.
    package var sealingKeyID: UInt64? { accounts.values.first?.key.keyID }
}

package struct ACMEAccount: Equatable, Sendable {
    package var url: String
    package var key: SealedSecret

    package init(url: String, key: SealedSecret) {
        self.url = url
        self.key = key
    }

    package static func sealingContext(_ directory: String) -> String { "account \(directory)" }
}

package struct ACMEOrderRecord: Equatable, Sendable {
    package var name: String
    package var directory: String
    package var url: String
    /// The private key of the certificate that is being ordered.
    package var key: SealedSecret
    /// The ACME challenge that all nodes must currently serve, if any.
    package var challenge: ACMEChallenge?

    package init(name: String, directory: String, url: String, key: SealedSecret, challenge: ACMEChallenge? = nil) {
        self.name = name
        self.directory = directory
        self.url = url
        self.key = key
        self.challenge = challenge
    }
}

package struct IssuedACMECertificate: Equatable, Sendable {
    package var directory: String
    /// The certificate followed by its intermediates, in PEM format.
    package var chain: [UInt8]
    package var key: SealedSecret
    /// The start of the validity period, in seconds since the Unix epoch.
    package var notBeforeSeconds: Int64
    package var notAfterSeconds: Int64

    package init(directory: String, chain: [UInt8], key: SealedSecret, notBeforeSeconds: Int64, notAfterSeconds: Int64)
    {
        self.directory = directory
        self.chain = chain
        self.key = key
        self.notBeforeSeconds = notBeforeSeconds
        self.notAfterSeconds = notAfterSeconds
    }

    /// The time at which to renew the certificate, in seconds since the Unix epoch. This is when a third of the
    /// validity period remains, regardless of its length.
    package var renewalSeconds: Int64 { notBeforeSeconds + max(0, notAfterSeconds - notBeforeSeconds) / 3 * 2 }

    /// Returns the context that binds a sealed private key to its certificate, so that it cannot be substituted for
    /// another certificate's key.
    package static func sealingContext(_ name: String) -> String { "certificate \(name)" }
}

package struct ACMEFailureRecord: Equatable, Sendable {
    /// The number of consecutive failures to obtain this certificate, which determines the backoff.
    package var count: UInt32
    package var reason: String
    package var help: String
    package var at: WallTime
    package var retryAt: WallTime
    /// The configuration revision at the time when the certificate order failed. A newer revision may have fixed the
    /// cause, so it shortens the backoff.
    package var revision: ConfigurationRevision

    package init(
        count: UInt32, reason: String, help: String, at: WallTime, retryAt: WallTime, revision: ConfigurationRevision
    ) {
        self.count = count
        self.reason = reason.truncated(toBytes: ReplicatedACMEState.Limit.textBytes)
        self.help = help.truncated(toBytes: ReplicatedACMEState.Limit.textBytes)
        self.at = at
        self.retryAt = retryAt
        self.revision = revision
    }
}

/// A command with which the leader records its progress in obtaining ACME certificates.
package struct ACMEStateChange: Equatable, Sendable {
    package enum Change: Equatable, Sendable {
        case account(directory: String, ACMEAccount)
        /// An ACME certificate order was started or has advanced.
        case order(ACMEOrderRecord)
        /// The certificate was issued, which completes its order.
        case issued(name: String, IssuedACMECertificate)
        case failed(name: String, ACMEFailureRecord, endsOrder: Bool)
        /// Removes the ACME state of these host names, which are no longer configured and have no valid certificate.
        case remove([String])
    }

    package var change: Change
    package var term: Term
    package var at: WallTime

    package init(_ change: Change, term: Term, at: WallTime) {
        self.change = change
        self.term = term
        self.at = at
    }
}
