/// The declaration of a command-line option, used for parsing and for help texts.
package struct OptionSyntax: Sendable {
    /// The option's name, including its leading dashes.
    package var name: String
    /// The placeholder for the option's value in the help, such as `FILE`. Nil for a flag that takes no value.
    package var value: String?
    package var summary: String
    /// Whether the option may be given several times. Its values are then joined with commas.
    package var isRepeatable = false

    static func flag(_ name: String, _ summary: String) -> OptionSyntax {
        OptionSyntax(name: name, value: nil, summary: summary)
    }

    static func value(_ name: String, _ value: String, _ summary: String) -> OptionSyntax {
        OptionSyntax(name: name, value: value, summary: summary)
    }

    static func list(_ name: String, _ value: String, _ summary: String) -> OptionSyntax {
        OptionSyntax(name: name, value: value, summary: summary, isRepeatable: true)
    }
}

/// The operands, options and help text of a command.
package struct CommandSyntax: Sendable {
    /// The operands as the help shows them, such as `FILE...`.
    package var operands = ""
    package var operandCount: ClosedRange<Int> = 0...0
    package var options: [OptionSyntax] = []
    /// A one-line description of the command.
    package var summary: String
    /// The long help text. An empty line separates paragraphs.
    package var details = ""
    /// Example command lines, each with a description.
    package var examples: [(line: String, meaning: String)] = []

    var paragraphs: [String] { details.split(separator: "\n\n").map(String.init) }
}

extension CommandName {
    package var syntax: CommandSyntax {
        switch self {
        case .run: Self.runSyntax
        case .proxy: Self.proxySyntax
        case .demo: Self.demoSyntax
        case .demoBackend: Self.demoBackendSyntax
        case .validate: Self.validateSyntax
        case .status: Self.statusSyntax
        case .configShow: Self.configShowSyntax
        case .configApply: Self.configApplySyntax
        case .configHistory: Self.configHistorySyntax
        case .configDiff: Self.configDiffSyntax
        case .configRollback: Self.configRollbackSyntax
        case .configParts: Self.configPartsSyntax
        case .configRemove: Self.configRemoveSyntax
        case .routes: Self.routesSyntax
        case .routeList: Self.routeListSyntax
        case .events: Self.eventsSyntax
        case .requests: Self.requestsSyntax
        case .top: Self.topSyntax
        case .limits: Self.limitsSyntax
        case .membersList: Self.membersListSyntax
        case .membersAdd: Self.membersAddSyntax
        case .membersPromote: Self.membersPromoteSyntax
        case .membersRemove: Self.membersRemoveSyntax
        case .initialize: Self.initSyntax
        case .join: Self.joinSyntax
        case .membersSecure: Self.membersSecureSyntax
        case .joinTokensCreate: Self.joinTokensCreateSyntax
        case .joinTokensList: Self.joinTokensListSyntax
        case .joinTokensRevoke: Self.joinTokensRevokeSyntax
        case .joinTokensGenerate: Self.joinTokensGenerateSyntax
        case .leaderTransfer: Self.leaderTransferSyntax
        case .nodeDrain: Self.nodeDrainSyntax
        case .nodeUndrain: Self.nodeUndrainSyntax
        case .addressHold: Self.addressHoldSyntax
        case .addressRelease: Self.addressReleaseSyntax
        case .upgrade: Self.upgradeSyntax
        case .drill: Self.drillSyntax
        case .secretsList: Self.secretsListSyntax
        case .secretsSet: Self.secretsSetSyntax
        case .secretsRemove: Self.secretsRemoveSyntax
        case .certificatesList: Self.certificatesListSyntax
        case .certificatesAdd: Self.certificatesAddSyntax
        case .certificatesRemove: Self.certificatesRemoveSyntax
        case .encryptionKeyShow: Self.encryptionKeyShowSyntax
        case .encryptionKeyRotate: Self.encryptionKeyRotateSyntax
        case .encryptionKeyImport: Self.encryptionKeyImportSyntax
        case .certificatesInit: Self.certificatesInitSyntax
        case .certificatesIssue: Self.certificatesIssueSyntax
        case .keysList: Self.keysListSyntax
        case .keysGet: Self.keysGetSyntax
        case .keysPut: Self.keysPutSyntax
        case .keysDelete: Self.keysDeleteSyntax
        case .consumersList: Self.consumersListSyntax
        case .consumersAdd: Self.consumersAddSyntax
        case .consumersKey: Self.consumersKeySyntax
        case .consumersPassword: Self.consumersPasswordSyntax
        case .consumersSignOut: Self.consumersSignOutSyntax
        case .consumersImport: Self.consumersImportSyntax
        case .consumersRemove: Self.consumersRemoveSyntax
        case .tokensCreate: Self.tokensCreateSyntax
        case .tokensList: Self.tokensListSyntax
        case .tokensRevoke: Self.tokensRevokeSyntax
        case .cachePurge: Self.cachePurgeSyntax
        case .snapshotSave: Self.snapshotSaveSyntax
        case .snapshotShow: Self.snapshotShowSyntax
        case .snapshotRestore: Self.snapshotRestoreSyntax
        case .forceNewCluster: Self.forceNewClusterSyntax
        case .backendList: Self.backendListSyntax
        case .backendEnable:
            Self.modeSyntax(
                "Returns a drained or disabled backend to service.", "enable", options: [])
        case .backendUndrain:
            Self.modeSyntax("Alias for `backend enable`.", "undrain", options: [])
        case .backendSelect: Self.backendSelectSyntax
        case .backendAdd: Self.backendAddSyntax
        case .backendWeight: Self.backendWeightSyntax
        case .backendRegister: Self.backendRegisterSyntax
        case .backendDeregister: Self.backendDeregisterSyntax
        case .backendRemove: Self.backendRemoveSyntax
        case .backendDrain: Self.modeSyntax("Stops new requests to a backend; in-flight ones finish.", "drain")
        case .backendDisable:
            Self.modeSyntax("Stops requests to a backend at once.", "disable")
        case .explain: Self.explainSyntax
        case .routeWeight: Self.routeWeightSyntax
        case .reference: Self.referenceSyntax
        case .completions: Self.completionsSyntax
        case .manual:
            CommandSyntax(summary: "Prints the manual page.", details: "To read it: `gwnode manual | man -l -`.")
        case .version: CommandSyntax(summary: "Prints the version.")
        case .help:
            CommandSyntax(
                operands: "[COMMAND]", operandCount: 0...2, summary: "Shows help for gwnode or a command.")
        }
    }

    static let accessOptions: [OptionSyntax] =
        [
            .value("--admin", "ADDRESS[,...]", endpointsSummary),
            .value("--config", "FILE", "Contact the node of this node file, then its peers."),
            tokenOption,
        ] + certificateOptions

    static let endpointsSummary = """
        Admin APIs to try, in order: HOST:PORT or unix:PATH. Default: GWNODE_ADMIN, or /run/gwnode/admin.sock and \
        127.0.0.1:8091 to 8093.
        """

    /// The command-line options that name the TLS client files for an admin API that requires TLS. With `--config`, the
    /// node file supplies these files instead.
    static let certificateOptions: [OptionSyntax] = [
        .value("--ca", "FILE", "Connect with TLS and trust this CA. Default: GWNODE_CA_FILE."),
        .value("--certificate", "FILE", "Client certificate: an operator's or a node's."),
        .value("--key", "FILE", "Private key of the client certificate."),
    ]

    static let tokenOption = OptionSyntax.value(
        "--token-file", "FILE", "File with the admin token. Default: GWNODE_TOKEN_FILE, or the node file's adminToken.")

    static let formatOption = OptionSyntax.value("--format", "table|json", "Output format. Default: table.")

    static let staleOption = OptionSyntax.flag(
        "--stale", "Read the node's local state, which may be out of date. Works without a quorum.")

    /// The `--yes` option of commands that can disrupt service to clients.
    static let yesOption = OptionSyntax.flag(
        "--yes", "Do not ask for confirmation. Without a terminal, gwnode prints a warning and proceeds.")

    private static let runSyntax = CommandSyntax(
        operands: "[FILE]", operandCount: 0...1,
        options: [.value("--config", "FILE", "The node file.")],
        summary: "Runs a gateway node.",
        details: """
            Runs in the foreground until SIGTERM. Exits with 0 after a normal stop, 1 after an error, and 4 if the node \
            was removed from its cluster. \(environmentDetails)
            """,
        examples: [("gwnode run --config /etc/gwnode/node.json5", "Run a node as the systemd service does")])

    private static let demoSyntax = CommandSyntax(
        options: [
            .value("--directory", "DIR", "Directory for data and configuration. Default: a temporary directory."),
            .value("--base-port", "N", "Port of the virtual address, 1024 to 65502. Default: 8080."),
            .flag("--no-traffic", "Send no sample requests."),
        ],
        summary: "Runs a three-node demo cluster on this machine.",
        details: """
            Starts three nodes and three sample backends, until ^C. With base port N, the virtual address is \
            127.0.0.100:N. The nodes' own addresses are 127.0.0.1:N+1 to N+3, their admin APIs N+11 to N+13, Raft N+21 \
            to N+23, and the backends N+31 to N+33. /api needs an API key and has a rate limit, and /shop is cached. \
            The demo sends both a few requests a second, of which some are refused on purpose.
            """,
        examples: [("gwnode demo --base-port 9000", "Use 127.0.0.100:9000 as the virtual address")])

    private static let demoBackendSyntax = CommandSyntax(
        options: [
            .value("--listen", "IP:PORT", "Address to listen on."),
            .value("--name", "NAME", "Name in the response body and in X-Backend. Default: the address."),
        ],
        summary: "Runs a sample HTTP backend, for tests.",
        examples: [("gwnode demo-backend --listen 127.0.0.1:9001 --name b1", "Run a backend that responds with b1")])

    private static let validateSyntax = CommandSyntax(
        operands: "FILE...", operandCount: 1...1000,
        options: [.value("--part", "NAME", "Check the file without listeners as this part.")],
        summary: "Checks node files, gateway files and parts.",
        details: """
            Prints every problem with its file, line, column and key, and how to fix it. Exits with 1 if it finds any. \
            Files without listeners are checked as parts of the main file among them.
            """,
        examples: [("gwnode validate node.json5 gateway.json5", "Check both files")])

    private static let statusSyntax = CommandSyntax(
        options: accessOptions + [
            formatOption, .flag("--wide", "Print all columns. By default, the table fits 80 characters."),
            .flag("--watch", "Refresh every second until ^C."), staleOption,
        ],
        summary: "Shows problems, nodes, virtual addresses and backends.",
        details: """
            Problems come first, most severe at the top, each with a suggested command. The exit code is 0 if the \
            cluster is healthy, 1 if there is a problem, 2 without a quorum, and 3 if no node responds.

            Any node can serve the status. Without a quorum, gwnode shows the first reachable node's local view and \
            marks it as possibly outdated.
            """,
        examples: [
            ("gwnode status", "Check the demo, or the cluster of the local node"),
            ("gwnode status --admin 10.0.0.1:8091,10.0.0.2:8091 --format json", "Query remote nodes and print JSON"),
        ])

    private static let completionsSyntax = CommandSyntax(
        operands: "SHELL", operandCount: 1...1,
        summary: "Prints a completion script for bash, zsh or fish.",
        details: "For the current bash session: `source <(gwnode completions bash)`.",
        examples: [("gwnode completions fish > ~/.config/fish/completions/gwnode.fish", "Install it for fish")])

    private static let backendListSyntax = CommandSyntax(
        options: accessOptions + [formatOption],
        summary: "Lists upstreams and their backends.",
        examples: [("gwnode backend list --format json", "List the backends as JSON")])

    private static func modeSyntax(
        _ summary: String, _ verb: String, options: [OptionSyntax] = [yesOption]
    ) -> CommandSyntax {
        CommandSyntax(
            operands: "[UPSTREAM] ADDRESS", operandCount: 1...2, options: accessOptions + options, summary: summary,
            details: "Without UPSTREAM, the command applies to every upstream that has this backend.",
            examples: [
                ("gwnode backend \(verb) app 10.0.0.7:8080", "Only in the upstream app"),
                ("gwnode backend \(verb) 10.0.0.7:8080", "In all upstreams"),
            ])
    }
}
