import Model

extension ClusterState {
    mutating func apply(_ change: IssuerKeysChange) -> CommandOutcome {
        let entry = change.keys.map { IssuerKeys.Entry($0, at: change.at) }
        if issuerKeys.entries[change.url] == entry { return .unchanged }
        if issuerKeys.entries[change.url] == nil, issuerKeys.entries.count == IssuerKeys.Limit.issuers {
            return .refused(.tooMany(what: "token issuers", limit: IssuerKeys.Limit.issuers))
        }
        issuerKeys.entries[change.url] = entry
        return .applied
    }
}
