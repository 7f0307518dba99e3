import Model
import Posix
import Raft

/// A condition that the proposer checked. It is checked again on apply, because other commands may commit first.
package enum CommandPrecondition: Equatable, Sendable {
    case revision(ConfigurationRevision)
    case stored(secrets: [String], certificates: [String])
    /// Exactly these members are drained, and exactly these are removed or meant to be learners.
    case members(drained: [NodeID], withoutVote: [NodeID])
    /// The upstream does not depend on this registration alone.
    case notLastBackend(BackendRegistrationKey)
    case expiredToken(String, at: WallTime)

    package static let level: FeatureLevel = .fifth

    /// Returns nil if the configurations use no secret and no stored certificate.
    package init?(secretsOf configurations: [GatewayConfiguration]) {
        let secrets = Set(configurations.flatMap(\.secretNames))
        let certificates = Set(configurations.flatMap(\.storedCertificateNames))
        if secrets.isEmpty, certificates.isEmpty { return nil }
        self = .stored(secrets: secrets.sorted(), certificates: certificates.sorted())
    }

    package init(membersOf state: ClusterState) {
        let withoutVote = state.desiredRoles.filter { _, role in role != .voter }.keys
        self = .members(drained: state.drained.sorted(), withoutVote: withoutVote.sorted())
    }

    func refusal(in state: ClusterState) -> StateCommandRefusal? {
        let holds: Bool
        switch self {
        case .revision(let revision): holds = state.revision == revision
        case .stored(let secrets, let certificates):
            holds =
                secrets.allSatisfy { name in state.secrets.values[name] != nil }
                && certificates.allSatisfy { name in state.secrets.certificates[name] != nil }
        case .members: holds = self == CommandPrecondition(membersOf: state)
        case .expiredToken(let name, let time): holds = state.adminTokens.entries[name]?.hasExpired(at: time) == true
        case .notLastBackend(let key):
            guard let entry = state.registrations.entries[key] else { return nil }
            let backend = BackendKey(upstream: key.upstream, address: entry.registration.address)
            return state.isLastUsable(backend) ? .lastBackend(backend) : nil
        }
        return holds ? nil : .concurrentChange
    }
}
