import Admin
import Configuration
import Model
import Node
import Posix

extension OptionSyntax {
    /// The options that `AdminClientOptions` reads.
    static let access: [OptionSyntax] =
        [
            .value("--admin", "ADDRESS[,...]", endpointsSummary),
            .value("--config", "FILE", "Contact the node of this node file, then its peers."), .tokenFile,
        ] + certificate

    static let endpointsSummary = """
        Admin APIs to try, in order: HOST:PORT or unix:PATH. Default: GWNODE_ADMIN, or the socket of the service, \
        /run/gwnode/admin.sock, or without one 127.0.0.1:8091 to 8093.
        """

    /// The TLS client files for an admin API that requires TLS. With `--config`, the node file supplies them instead.
    static let certificate: [OptionSyntax] = [
        .value("--ca", "FILE", "Connect with TLS and trust this CA. Default: GWNODE_CA_FILE."),
        .value("--certificate", "FILE", "Client certificate: an operator's or a node's."),
        .value("--key", "FILE", "Private key of the client certificate."),
    ]

    static let tokenFile = OptionSyntax.value(
        "--token-file", "FILE", "File with the admin token. Default: GWNODE_TOKEN_FILE, or the node file's adminToken.")
    static let format = OptionSyntax.value("--format", "table|json", "Output format. Default: table.")
    static let stale = flag("--stale", "Read the node's local state, which may be out of date. Works without a quorum.")
    static let part = OptionSyntax.value("--part", "NAME", "Only this part, or only the main file if NAME is main.")
    static let ifRevision = OptionSyntax.value("--if-revision", "N", "Fail unless revision N is still in force.")
    /// The options that `ChangeApproval` reads.
    static let approval: [OptionSyntax] = confirmation + [flag("--dry-run", "Only show what the change would do.")]
    static let confirmation: [OptionSyntax] = [
        flag("--yes", "Make a harmful change without asking. A script needs this only for a dangerous one."),
        flag("--strict", "Refuse every harmful change, unless --yes is given. Default: GWNODE_STRICT."),
    ]
    /// The `--yes` of commands that recover a cluster.
    static let proceed = flag("--yes", "Proceed. Without --yes, this is only a dry run.")
}

extension CommandSyntax {
    static let environmentDetails =
        "`${NAME}` in a file is replaced with the environment variable NAME; write `$${` for a literal `${`."

    static let editDetails = """
        Edits only this entry of the gateway file in force, preserving comments and formatting. The change creates a \
        new revision, which `gwnode config rollback` can revert.
        """
}

extension ParsedArguments {
    var consistency: AdminServices.Consistency { has("--stale") ? .stale : .linearizable }

    func format() throws(UsageError) -> OutputFormat { try choice("--format", hint: "table or json") ?? .table }

    func nodeFile() throws(UsageError) -> String {
        if let path = value("--config") { return path }
        throw UsageError("\(command.syntax.name) needs --config FILE, the node file")
    }

    func part() throws(UsageError) -> String? {
        try value("--part", as: "a name of 1 to 64 letters, digits, `-`, `_` or `.`", where: Schema<String>.isName)
    }

    func revision(_ option: String = "--if-revision") throws(UsageError) -> ConfigurationRevision? {
        try value(option, as: ConfigurationRevision.expectation, ConfigurationRevision.init(parsing:))
    }

    /// Returns the name of a secret or a certificate. An invalid one is not quoted, because it may be a misplaced value.
    func storedName() throws(UsageError) -> String {
        if Schema<String>.isName(operands[0]) { return operands[0] }
        throw UsageError("NAME must be 1 to 64 letters, digits, `-`, `_` or `.`, the first a letter or digit")
    }
}

extension ConfigurationRevision {
    static let expectation = "a revision number; see `gwnode config history`"
}

/// The connection options, `--format` and `--stale`. Those that a command does not offer have their defaults.
struct CommonOptions {
    let access: AdminClientOptions
    let format: OutputFormat
    let consistency: AdminServices.Consistency

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, format, consistency) = (try .init(arguments), try arguments.format(), arguments.consistency)
    }

    func get<Document: Decodable>(_ type: Document.Type, at path: String) throws(CommandError) -> Document {
        try access.makeClient().send(expecting: type, .get(path, [], consistency))
    }
}
