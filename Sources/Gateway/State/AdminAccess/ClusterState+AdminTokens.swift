import Model
import Posix

extension ClusterState {
    mutating func apply(_ change: AdminTokenChange) -> StateCommandOutcome {
        // The level is raised before such a change is proposed. Checking it here keeps every snapshot readable.
        if let requirement = change.levelRequirement, level < requirement.level { return .refused(.belowLevel) }
        switch change.change {
        case .create(let token):
            if let existing = adminTokens.entries[token.name] {
                return existing == token ? .unchanged : .refused(.adminToken(.exists(token.name)))
            }
            guard adminTokens.entries.count < NamedAdminTokens.Limit.tokens else {
                return .refused(.tooMany(what: "tokens", limit: NamedAdminTokens.Limit.tokens))
            }
            adminTokens.entries[token.name] = token
            journal.append(.adminTokenCreated(token.name, token.grant, author: change.author), at: change.at)
        case .revoke(let name):
            guard adminTokens.entries.removeValue(forKey: name) != nil else {
                return .refused(.adminToken(.unknown(name)))
            }
            journal.append(.adminTokenRevoked(name, author: change.author), at: change.at)
        }
        return .applied
    }
}
