import Posix
import TLS

/// Decides which connections between nodes a node with a certificate makes and accepts.
package struct PeerPolicy: Equatable, Sendable {
    /// The steps by which a running cluster switches to TLS. Nodes at neighboring steps can communicate.
    package enum Plaintext: String, Sendable {
        /// The node dials without TLS, and accepts both kinds of connection.
        case dialed
        /// The node dials with TLS, and accepts both kinds of connection.
        case accepted
        case refused
    }

    package var plaintext: Plaintext
    /// The keys with which each peer may authenticate, or nil if a certificate from the CA suffices. A removed node
    /// may still have the CA's key, and could otherwise issue itself a certificate for any ID.
    package var keys: [NodeID: [PublicKeyHash]]?

    package init(plaintext: Plaintext = .refused, keys: [NodeID: [PublicKeyHash]]? = nil) {
        self.plaintext = plaintext
        self.keys = keys
    }
}

/// A new certificate and policy on their way to the consensus thread, which alone uses the certificate from then on.
struct PeerSecurityUpdate: Sendable {
    nonisolated(unsafe) let certificate: NodeCertificate
    let policy: PeerPolicy
}

extension PeerTransport {
    /// The range of the random pause before each outdated connection is closed. If both followers lost their
    /// connections to the leader at once, its lease could expire.
    private static let renewalPauseMilliseconds: ClosedRange<UInt64> = 50...150

    func apply(_ update: PeerSecurityUpdate, at now: Instant) {
        (certificate, policy) = (update.certificate, update.policy)
        for connection in Array(connections.values) where !connection.usesTLS && policy.plaintext == .refused {
            dropConnection(connection, "the cluster has switched to TLS", at: now)
        }
        scheduleRenewal(after: now)
    }

    /// Closes one connection that the current policy would not have opened. Its dialer reconnects at once.
    func renewOutdatedConnection(at now: Instant) {
        nextRenewal = .distantFuture
        guard let outdated = connections.values.first(where: isOutdated) else { return }
        dropConnection(outdated, "reconnecting with the new certificate", at: now)
        scheduleRenewal(after: now)
    }

    func hasTrustedKey(_ connection: PeerConnection, of node: NodeID) -> Bool {
        guard let keys = policy.keys else { return true }
        return connection.peerKeyHash.map { keys[node]?.contains($0) == true } ?? false
    }

    private func isOutdated(_ connection: PeerConnection) -> Bool {
        switch connection.purpose {
        case .unidentified, .probe: false
        case .dialed where !connection.usesTLS: policy.plaintext != .dialed
        case .dialed(let peer, _), .accepted(let peer, _):
            connection.canSendFrames && !hasTrustedKey(connection, of: peer)
        }
    }

    private func scheduleRenewal(after now: Instant) {
        nextRenewal = now + .milliseconds(.random(in: Self.renewalPauseMilliseconds))
    }
}
