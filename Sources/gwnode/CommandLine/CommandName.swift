/// The commands of the gwnode command line. The raw value is the command as the user types it.
package enum CommandName: String, CaseIterable, Sendable {
    case initialize = "init"
    case join
    case run
    case proxy
    case demo
    case demoBackend = "demo-backend"
    case validate
    case status
    case configShow = "config show"
    case configApply = "config apply"
    case configHistory = "config history"
    case configDiff = "config diff"
    case configRollback = "config rollback"
    case configParts = "config parts"
    case configRemove = "config remove"
    case events
    case requests
    case top
    case limits
    case membersList = "members list"
    case membersAdd = "members add"
    case membersPromote = "members promote"
    case membersRemove = "members remove"
    case membersSecure = "members secure"
    case joinTokensCreate = "join-tokens create"
    case joinTokensList = "join-tokens list"
    case joinTokensRevoke = "join-tokens revoke"
    case joinTokensGenerate = "join-tokens generate"
    case leaderTransfer = "leader transfer"
    case nodeDrain = "node drain"
    case nodeUndrain = "node undrain"
    case addressHold = "address hold"
    case addressRelease = "address release"
    case upgrade
    case drill
    case secretsList = "secrets list"
    case secretsSet = "secrets set"
    case secretsRemove = "secrets remove"
    case certificatesList = "certificates list"
    case certificatesAdd = "certificates add"
    case certificatesRemove = "certificates remove"
    case encryptionKeyShow = "encryption-key show"
    case encryptionKeyRotate = "encryption-key rotate"
    case encryptionKeyImport = "encryption-key import"
    case certificatesInit = "certificates init"
    case certificatesIssue = "certificates issue"
    case keysList = "keys list"
    case keysGet = "keys get"
    case keysPut = "keys put"
    case keysDelete = "keys delete"
    case consumersList = "consumers list"
    case consumersAdd = "consumers add"
    case consumersKey = "consumers key"
    case consumersPassword = "consumers password"
    case consumersSignOut = "consumers sign-out"
    case consumersImport = "consumers import"
    case consumersRemove = "consumers remove"
    case tokensCreate = "tokens create"
    case tokensList = "tokens list"
    case tokensRevoke = "tokens revoke"
    case cachePurge = "cache purge"
    case snapshotSave = "snapshot save"
    case snapshotShow = "snapshot show"
    case snapshotRestore = "snapshot restore"
    case forceNewCluster = "force-new-cluster"
    case backendList = "backend list"
    case backendSelect = "backend select"
    case backendEnable = "backend enable"
    case backendDrain = "backend drain"
    case backendUndrain = "backend undrain"
    case backendDisable = "backend disable"
    case backendAdd = "backend add"
    case backendWeight = "backend weight"
    case backendRegister = "backend register"
    case backendDeregister = "backend deregister"
    case backendRemove = "backend remove"
    case routes
    case routeList = "route list"
    case explain
    case routeWeight = "route weight"
    case reference
    case completions
    case manual
    case version
    case help

    package var words: [String] { rawValue.split(separator: " ").map(String.init) }

    /// Returns whether `word` is the first word of a two-word command, such as `config` in `config show`.
    static func isGroup(_ word: String) -> Bool { allCases.contains { $0.words.count == 2 && $0.words[0] == word } }
}
