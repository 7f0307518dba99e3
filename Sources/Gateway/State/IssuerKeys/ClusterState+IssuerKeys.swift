import Model

extension ClusterState {
    mutating func apply(_ change: JWTIssuerKeysChange) -> StateCommandOutcome {
        let entry = change.keys.map { ReplicatedJWTIssuerKeys.Entry($0, at: change.at) }
        if issuerKeys.entries[change.url] == entry { return .unchanged }
        if issuerKeys.entries[change.url] == nil, issuerKeys.entries.count == ReplicatedJWTIssuerKeys.Limit.issuers {
            return .refused(.tooMany(what: "token issuers", limit: ReplicatedJWTIssuerKeys.Limit.issuers))
        }
        issuerKeys.entries[change.url] = entry
        return .applied
    }
}
