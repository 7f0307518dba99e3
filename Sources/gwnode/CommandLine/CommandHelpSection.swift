/// The headings under which `gwnode help` lists the commands.
enum CommandHelpSection: String, CaseIterable {
    case run = "Run a gateway"
    case observe = "Observe"
    case configure = "Change the configuration"
    case backends = "Manage backends"
    case consumers = "Manage consumers"
    case tokens = "Manage access to the admin API"
    case nodes = "Manage nodes"
    case joinTokens = "Admit machines"
    case recover = "Back up and recover"
    case secure = "Secrets and certificates"
    case keys = "Key-value store"
    case other = "Other"

    var commands: [CommandName] { CommandName.allCases.filter { $0.topic == self } }
}

extension CommandName {
    fileprivate var topic: CommandHelpSection {
        switch self {
        case .initialize, .join: .run
        case .membersSecure: .nodes
        case .joinTokensCreate, .joinTokensList, .joinTokensRevoke, .joinTokensGenerate: .joinTokens
        case .run, .proxy, .demo, .demoBackend, .upgrade: .run
        case .status, .top, .limits, .events, .explain, .drill: .observe
        case .validate, .configShow, .configApply, .configHistory, .configDiff, .configRollback, .routeWeight,
            .cachePurge:
            .configure
        case .routes, .routeList, .requests: .observe
        case .configParts, .configRemove: .configure
        case .backendList, .backendEnable, .backendDrain, .backendUndrain, .backendDisable, .backendAdd, .backendWeight,
            .backendRegister, .backendDeregister, .backendRemove, .backendSelect:
            .backends
        case .membersList, .membersAdd, .membersPromote, .membersRemove, .leaderTransfer, .nodeDrain, .nodeUndrain:
            .nodes
        case .addressHold, .addressRelease: .recover
        case .snapshotSave, .snapshotShow, .snapshotRestore, .forceNewCluster: .recover
        case .secretsList, .secretsSet, .secretsRemove, .certificatesList, .certificatesAdd, .certificatesRemove,
            .encryptionKeyShow, .encryptionKeyRotate, .encryptionKeyImport:
            .secure
        case .certificatesInit, .certificatesIssue: .secure
        case .consumersList, .consumersAdd, .consumersKey, .consumersPassword, .consumersRemove, .consumersSignOut,
            .consumersImport:
            .consumers
        case .tokensCreate, .tokensList, .tokensRevoke: .tokens
        case .keysList, .keysGet, .keysPut, .keysDelete: .keys
        case .reference, .completions, .manual, .version, .help: .other
        }
    }
}
