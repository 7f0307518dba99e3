package enum CommandList {
    /// All commands, in the order in which the help, the manual page and the completions list them.
    package static let all: [any Command.Type] = [
        InitCommand.self, JoinCommand.self,
        RunCommand.self,
        ProxyCommand.self,
        DemoCommand.self, DemoBackendCommand.self,
        ValidateCommand.self, TestCommand.self, ConvertCommand.self,
        StatusCommand.self,
        ConfigShowCommand.self, ConfigApplyCommand.self, ConfigEditCommand.self, ConfigHistoryCommand.self,
        ConfigDiffCommand.self,
        ConfigRollbackCommand.self, ConfigPartsCommand.self, ConfigRemoveCommand.self,
        EventsCommand.self,
        RequestsCommand.self,
        TopCommand.self,
        RateLimitsCommand.self,
        NotificationsTestCommand.self,
        MembersListCommand.self, MembersAddCommand.self, MembersPromoteCommand.self, MembersDemoteCommand.self,
        MembersRemoveCommand.self,
        MembersSecureCommand.self,
        JoinTokensCreateCommand.self, JoinTokensListCommand.self, JoinTokensRevokeCommand.self,
        JoinTokensGenerateCommand.self,
        LeaderTransferCommand.self,
        NodeDrainCommand.self, NodeUndrainCommand.self,
        AddressHoldCommand.self, AddressReleaseCommand.self,
        UpgradeCommand.self,
        FailoverDrillCommand.self,
        SecretsListCommand.self, SecretsSetCommand.self, SecretsRemoveCommand.self,
        CertificatesListCommand.self, CertificatesAddCommand.self, CertificatesRenewCommand.self,
        CertificatesRestoreCommand.self,
        CertificatesRemoveCommand.self,
        EncryptionKeyShowCommand.self, EncryptionKeyRotateCommand.self, EncryptionKeyImportCommand.self,
        CertificatesInitCommand.self, CertificatesIssueCommand.self,
        KeysListCommand.self, KeysGetCommand.self, KeysPutCommand.self, KeysDeleteCommand.self,
        ConsumersListCommand.self, ConsumersAddCommand.self, ConsumersKeyCommand.self, ConsumersPasswordCommand.self,
        ConsumersSignOutCommand.self, ConsumersImportCommand.self, ConsumersRemoveCommand.self,
        TokensCreateCommand.self, TokensListCommand.self, TokensRevokeCommand.self,
        CachePurgeCommand.self,
        SnapshotSaveCommand.self, SnapshotShowCommand.self, SnapshotRestoreCommand.self,
        ForceNewClusterCommand.self,
        BackendListCommand.self, BackendSelectCommand.self, BackendEnableCommand.self, BackendDrainCommand.self,
        BackendUndrainCommand.self, BackendDisableCommand.self, BackendAddCommand.self, BackendWeightCommand.self,
        BackendRegisterCommand.self, BackendDeregisterCommand.self, BackendRemoveCommand.self,
        RoutesCommand.self, RouteListCommand.self, ExplainCommand.self, RouteWeightCommand.self,
        ReferenceCommand.self, CompletionsCommand.self, ManualCommand.self, VersionCommand.self, HelpCommand.self,
    ]

    /// The commands of a first week, in the order in which a new user needs them.
    static let common: [any Command.Type] = [
        DemoCommand.self, InitCommand.self, JoinCommand.self, StatusCommand.self, EventsCommand.self,
        RequestsCommand.self, ConfigEditCommand.self, ConfigRollbackCommand.self, CertificatesListCommand.self,
        BackendDrainCommand.self, NodeDrainCommand.self, NotificationsTestCommand.self, SnapshotSaveCommand.self,
    ]

    package static let syntaxes = all.map { $0.syntax }

    static func command(named name: String) -> (any Command.Type)? { all.first { $0.syntax.name == name } }

    /// Returns the two-word commands that begin with `word`, such as `config show` for `config`.
    static func group(_ word: String) -> [CommandSyntax] { syntaxes.filter { $0.words.dropLast() == [word] } }

    /// Returns the command that a command line asks for. `words` does not include the program name.
    package static func parse(_ words: [String]) throws(UsageError) -> any Command {
        if words.isEmpty { return HelpCommand(text: HelpText.commonCommands) }
        if words.count == 2, ["--help", "-h"].contains(words[1]), !group(words[0]).isEmpty {
            return HelpCommand(text: HelpText.group(words[0]))
        }
        let arguments = try ParsedArguments(words)
        if arguments.wantsHelp { return HelpCommand(text: HelpText.details(of: arguments.command.syntax)) }
        return try arguments.command.init(arguments)
    }
}
