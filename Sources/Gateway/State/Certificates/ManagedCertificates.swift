import Posix
import Raft
import TLS

/// The certificates that the cluster gets by itself, with all that the next leader needs to go on. Private keys are sealed.
package struct ManagedCertificates: Equatable, Sendable {
    /// By the address of the authority's directory. The keys of all are sealed with the same one.
    package internal(set) var accounts: [String: ACMEAccount] = [:]
    /// The one that is under way: there is never another beside it.
    package internal(set) var order: CertificateOrder?
    /// By the one name that each has.
    package internal(set) var entries: [String: ManagedCertificate] = [:]
    /// Of those that could not be got, or renewed, since the last that could.
    package internal(set) var failures: [String: CertificateFailure] = [:]
    /// Of the leader who changed something last: a former one changes nothing more.
    package internal(set) var term = Term.zero

    package init() {}

    package enum Limit {
        package static let accounts = 16
        package static let names = 500
        package static let addressBytes = 2_048
        /// Of a certificate with those of its issuers.
        package static let chainBytes = 32 << 10
        package static let keyBytes = 8 << 10
        package static let textBytes = 512
    }

    /// The key that opens what is sealed; nil where nothing is.
    package var sealingKey: UInt64? { accounts.values.first?.key.key }
}

package struct ACMEAccount: Equatable, Sendable {
    /// By which the authority knows it.
    package var address: String
    package var key: SealedSecret

    package init(address: String, key: SealedSecret) {
        self.address = address
        self.key = key
    }

    package static func purpose(_ directory: String) -> String { "account \(directory)" }
}

package struct CertificateOrder: Equatable, Sendable {
    package var name: String
    package var directory: String
    /// By which the authority knows it.
    package var address: String
    /// That of the certificate to come.
    package var key: SealedSecret
    /// What all nodes show, if anything.
    package var challenge: ACMEChallenge?

    package init(name: String, directory: String, address: String, key: SealedSecret, challenge: ACMEChallenge? = nil) {
        self.name = name
        self.directory = directory
        self.address = address
        self.key = key
        self.challenge = challenge
    }
}

package struct ManagedCertificate: Equatable, Sendable {
    package var directory: String
    /// In PEM, followed by those of its issuers.
    package var chain: [UInt8]
    package var key: SealedSecret
    /// Since 1970.
    package var startSeconds: Int64
    package var endSeconds: Int64

    package init(directory: String, chain: [UInt8], key: SealedSecret, startSeconds: Int64, endSeconds: Int64) {
        self.directory = directory
        self.chain = chain
        self.key = key
        self.startSeconds = startSeconds
        self.endSeconds = endSeconds
    }

    /// With a third of its life left, whatever that is.
    package var renewalSeconds: Int64 { startSeconds + max(0, endSeconds - startSeconds) / 3 * 2 }

    /// So that the key of one certificate never stands for another's.
    package static func purpose(_ name: String) -> String { "certificate \(name)" }
}

package struct CertificateFailure: Equatable, Sendable {
    /// In a row.
    package var count: UInt32
    package var reason: String
    package var help: String
    package var at: WallTime
    package var nextAt: WallTime
    /// Of the configuration: a new one may have mended what was wrong.
    package var revision: Revision

    package init(
        count: UInt32, reason: String, help: String, at: WallTime, nextAt: WallTime, revision: Revision
    ) {
        self.count = count
        self.reason = reason.cutOff(atBytes: ManagedCertificates.Limit.textBytes)
        self.help = help.cutOff(atBytes: ManagedCertificates.Limit.textBytes)
        self.at = at
        self.nextAt = nextAt
        self.revision = revision
    }
}

/// What the leader has come to.
package struct CertificateChange: Equatable, Sendable {
    package enum Change: Equatable, Sendable {
        case account(directory: String, ACMEAccount)
        /// Begun, or further than it was.
        case order(CertificateOrder)
        /// Ends the order.
        case issued(name: String, ManagedCertificate)
        case failed(name: String, CertificateFailure, endsOrder: Bool)
        /// No longer wanted, and over.
        case forget([String])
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
