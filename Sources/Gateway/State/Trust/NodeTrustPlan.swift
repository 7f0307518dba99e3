import Raft
import TLS

/// The certificates that one node must trust and present in a given state of the cluster.
package struct NodeTrustPlan: Equatable, Sendable {
    /// The certificates of the cluster's CAs, in PEM.
    package var authorities: [UInt8]
    /// Whether the CAs of `nodeCertificate` in the node file are still trusted.
    package var trustsNodeFile = false
    /// Whether the node still presents the certificate from its node file.
    package var presentsNodeFile = false
    /// The certificate to present with the key of the current rotation, or nil to keep the present one.
    package var newCertificate: [UInt8]?
    package var policy: PeerPolicy

    /// Returns nil while the node file alone decides.
    ///
    /// - Parameter hasOwnCertificate: Whether the node file has `nodeCertificate`.
    package init?(for node: NodeID, in trust: ClusterTrust, hasOwnCertificate: Bool) {
        authorities = (trust.authority?.certificate ?? []) + (trust.rotation?.authority?.certificate ?? [])
        guard !authorities.isEmpty else { return nil }
        policy = PeerPolicy(keys: trust.authority == nil ? nil : trust.credentials.mapValues { [$0.key] })
        guard let rotation = trust.rotation, rotation.phase != .offering else { return }
        for (peer, key) in rotation.keys { policy.keys?[peer, default: []].append(key.hash) }
        let isSwitching = rotation.phase == .switching
        let isPlaintext = trust.authority == nil && !hasOwnCertificate
        if isPlaintext { policy.plaintext = isSwitching ? .accepted : .dialed }
        trustsNodeFile = trust.authority == nil && hasOwnCertificate
        presentsNodeFile = trustsNodeFile && !isSwitching
        // A node without a certificate needs the new one at once, to accept peers that switch before it does.
        if isSwitching || isPlaintext { newCertificate = rotation.certificates[node] }
    }
}
