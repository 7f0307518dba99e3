import Admin
import Configuration
import HTTP
import Model
import Node
import Posix
import State
import TLS

/// A fully parsed and validated command line.
package enum CLIInvocation: Equatable, Sendable {
    case help(CommandName?)
    case groupHelp(String)
    case version
    case manual
    case reference
    /// Prints the JSON Schema of a configuration file, for editors.
    case schema(of: NodeOrGatewayFileKind)
    case completions(ShellCompletion)
    case setup(SetupInvocation)
    case run(configPath: String)
    case proxy(listen: SocketAddress, to: [HostPort], directory: String?, prints: Bool, isTCP: Bool = false)
    case demo(directory: String?, basePort: UInt16, sendsTraffic: Bool)
    case demoBackend(listen: SocketAddress, name: String)
    case validate(files: [String], part: String? = nil)
    case status(AdminClientOptions, OutputFormat, AdminServices.Consistency, watch: Bool, wide: Bool)
    case showConfiguration(
        AdminClientOptions, ConfigurationRevision?, AdminServices.Consistency, part: String? = nil, asJSON: Bool = false
    )
    case applyConfiguration(AdminClientOptions, ConfigurationFileArguments, ConfigurationChangeOptions)
    case removePart(AdminClientOptions, String, ConfigurationChangeOptions)
    case listParts(AdminClientOptions, OutputFormat, AdminServices.Consistency)
    case listRoutes(AdminClientOptions, part: String?, OutputFormat, AdminServices.Consistency)
    case listHistory(AdminClientOptions, OutputFormat, AdminServices.Consistency, part: String? = nil)
    /// Prints a diff of two configuration revisions. If `exitCode` is set, differences make the command exit with 1.
    case compareRevisions(
        AdminClientOptions, from: ConfigurationRevision?, to: ConfigurationRevision?, AdminServices.Consistency,
        exitCode: Bool, part: String? = nil)
    case compareFiles(
        AdminClientOptions, from: ConfigurationRevision?, ConfigurationFileArguments, AdminServices.Consistency,
        exitCode: Bool)
    case rollBack(
        AdminClientOptions, to: ConfigurationRevision?, ifRevision: ConfigurationRevision?, part: String? = nil)
    case top(AdminClientOptions, OutputFormat, once: Bool)
    case limits(AdminClientOptions, OutputFormat)
    case events(AdminClientOptions, OutputFormat, AdminServices.Consistency, follow: Bool)
    case requests(AdminClientOptions, OutputFormat, RequestQuery)
    case listBackends(AdminClientOptions, OutputFormat)
    case selectBackend(AdminClientOptions, BackendKey)
    case setMode(AdminClientOptions, BackendAdminMode, upstream: String?, BackendAddress, isConfirmed: Bool)
    /// Adds a backend or changes its weight. A nil weight keeps the current weight, or means 1 for a new backend.
    case putBackend(AdminClientOptions, BackendKey, weight: Int?, mustExist: Bool, ifRevision: ConfigurationRevision?)
    case removeBackend(AdminClientOptions, BackendKey, ifRevision: ConfigurationRevision?, isConfirmed: Bool)
    case register(AdminClientOptions, BackendRegistrationKey, BackendRegistration)
    case deregister(AdminClientOptions, BackendRegistrationKey)
    case explain(
        AdminClientOptions, RequestToExplain, OutputFormat, AdminServices.Consistency,
        assuming: ConfigurationFileArguments = ConfigurationFileArguments([]))
    case setRouteWeight(AdminClientOptions, RouteWeightEdit, ifRevision: ConfigurationRevision?)
    case listMembers(AdminClientOptions, OutputFormat)
    case addMember(AdminClientOptions, id: UInt64, NewMemberDocument)
    case promoteMember(AdminClientOptions, String)
    case removeMember(AdminClientOptions, String, isConfirmed: Bool, isForced: Bool = false)
    case transferLeadership(AdminClientOptions, to: String?)
    case drainNode(AdminClientOptions, String)
    case undrainNode(AdminClientOptions, String)
    case holdAddresses(AdminClientOptions)
    case releaseAddresses(AdminClientOptions)
    case upgrade(AdminClientOptions)
    case drill(AdminClientOptions, DrillFaultKind, count: Int, isConfirmed: Bool, OutputFormat, DrillClientOptions)
    case makeAuthority(directory: String, days: Int)
    case issueCertificates(directory: String, nodeFile: String, only: UInt64?, days: Int, renew: Bool)
    case issueOperatorCertificate(directory: String, nodeFile: String, name: String, days: Int, renew: Bool)
    case listKeys(AdminClientOptions, prefix: String, OutputFormat, AdminServices.Consistency)
    case getKey(AdminClientOptions, KeyValueKey, AdminServices.Consistency)
    case putKey(AdminClientOptions, KeyValueKey, KeyValueInputArgument, KeyValueChange.Condition)
    case deleteKey(AdminClientOptions, KeyValueKey, KeyValueChange.Condition)
    case listConsumers(AdminClientOptions, OutputFormat, AdminServices.Consistency)
    case putConsumer(AdminClientOptions, String, groups: [String])
    case removeConsumer(AdminClientOptions, String)
    case makeConsumerKey(AdminClientOptions, String)
    case revokeConsumerKey(AdminClientOptions, String, key: String)
    case setConsumerPassword(AdminClientOptions, String)
    case removeConsumerPassword(AdminClientOptions, String)
    case signOut(AdminClientOptions, String, isWholeProvider: Bool)
    case importConsumers(AdminClientOptions, file: String, CredentialFile.Kind, groups: [String])
    case createToken(AdminClientOptions, String, TokenRequestDocument, OutputFormat, directory: String?)
    case listTokens(AdminClientOptions, OutputFormat, AdminServices.Consistency)
    case revokeToken(AdminClientOptions, String)
    case purgeCache(AdminClientOptions, CachePurgeDocument)
    case secrets(SecretInvocation)
    case saveSnapshot(AdminClientOptions, file: String, AdminServices.Consistency, passphraseFile: String? = nil)
    case showSnapshot(file: String, passphraseFile: String? = nil)
    /// Restores a backup into a node's data directory. Without `isConfirmed`, this is a dry run.
    case restoreSnapshot(
        file: String, configPath: String, token: String?, keySource: BackupKeySource = .automatic, isConfirmed: Bool)
    case forceNewCluster(configPath: String, isConfirmed: Bool)

    /// Parses the command line. `arguments` does not include the program name.
    package init(_ arguments: [String]) throws(UsageError) {
        if arguments.count == 2, ["--help", "-h"].contains(arguments[1]), CommandName.isGroup(arguments[0]) {
            self = .groupHelp(arguments[0])
            return
        }
        let parsed = try ParsedArguments(arguments)
        self = parsed.wantsHelp ? .help(parsed.command) : try Self.parse(parsed)
    }

    private static func parse(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        switch parsed.command {
        case .help: try helpTopic(of: parsed.operands)
        case .version: .version
        case .manual: .manual
        case .reference: try reference(parsed)
        case .completions: .completions(try shell(parsed.operands[0]))
        case .run: .run(configPath: try configPath(parsed))
        case .initialize: .setup(try .initialize(parsed))
        case .join: .setup(try .join(parsed))
        case .joinTokensCreate: .setup(try .createToken(parsed))
        case .joinTokensList: .setup(.listTokens(try access(parsed), try format(parsed)))
        case .joinTokensRevoke: .setup(try .revokeToken(parsed))
        case .joinTokensGenerate: .setup(.generateToken)
        case .membersSecure: .setup(.secure(try access(parsed), rotates: parsed.has("--rotate")))
        case .proxy: try proxy(parsed)
        case .demo:
            .demo(
                directory: parsed.value("--directory"), basePort: try basePort(parsed),
                sendsTraffic: !parsed.has("--no-traffic"))
        case .demoBackend: try demoBackend(parsed)
        case .validate: .validate(files: parsed.operands, part: try part(parsed))
        case .status:
            .status(
                try access(parsed), try format(parsed), consistency(parsed), watch: parsed.has("--watch"),
                wide: parsed.has("--wide"))
        case .configShow: try show(parsed)
        case .configApply:
            .applyConfiguration(try access(parsed), try files(parsed.operands, parsed), try changeOptions(parsed))
        case .configRemove: try partRemoval(parsed)
        case .configParts: .listParts(try access(parsed), try format(parsed), consistency(parsed))
        case .routes, .routeList:
            .listRoutes(try access(parsed), part: try part(parsed), try format(parsed), consistency(parsed))
        case .configHistory:
            .listHistory(try access(parsed), try format(parsed), consistency(parsed), part: try part(parsed))
        case .configDiff: try diff(parsed)
        case .configRollback: try rollback(parsed)
        case .top: .top(try access(parsed), try format(parsed), once: parsed.has("--once"))
        case .limits: .limits(try access(parsed), try format(parsed))
        case .events:
            .events(try access(parsed), try format(parsed), consistency(parsed), follow: parsed.has("--follow"))
        case .requests: try requests(parsed)
        case .membersList: .listMembers(try access(parsed), try format(parsed))
        case .membersAdd: try memberAddition(parsed)
        case .membersPromote: .promoteMember(try access(parsed), parsed.operands[0])
        case .membersRemove:
            .removeMember(
                try access(parsed), parsed.operands[0], isConfirmed: parsed.has("--yes"),
                isForced: parsed.has("--force"))
        case .leaderTransfer: .transferLeadership(try access(parsed), to: parsed.value("--to"))
        case .nodeDrain: .drainNode(try access(parsed), parsed.operands[0])
        case .nodeUndrain: .undrainNode(try access(parsed), parsed.operands[0])
        case .addressHold: .holdAddresses(try access(parsed))
        case .addressRelease: .releaseAddresses(try access(parsed))
        case .upgrade: .upgrade(try access(parsed))
        case .drill: try drill(parsed)
        case .certificatesInit: try authority(parsed)
        case .certificatesIssue: try certificates(parsed)
        case .keysList:
            .listKeys(try access(parsed), prefix: try keyPrefix(parsed), try format(parsed), consistency(parsed))
        case .keysGet: .getKey(try access(parsed), try key(parsed), consistency(parsed))
        case .keysPut: .putKey(try access(parsed), try key(parsed), try keyValue(parsed), try condition(parsed))
        case .keysDelete: .deleteKey(try access(parsed), try key(parsed), try condition(parsed))
        case .consumersList: .listConsumers(try access(parsed), try format(parsed), consistency(parsed))
        case .consumersAdd: .putConsumer(try access(parsed), parsed.operands[0], groups: parsed.list("--group"))
        case .consumersRemove: .removeConsumer(try access(parsed), parsed.operands[0])
        case .consumersKey: try consumerKey(parsed)
        case .consumersImport:
            .importConsumers(
                try access(parsed), file: parsed.operands[0], try credentialKind(parsed),
                groups: parsed.list("--group"))
        case .consumersSignOut: .signOut(try access(parsed), parsed.operands[0], isWholeProvider: parsed.has("--all"))
        case .consumersPassword:
            parsed.has("--remove")
                ? .removeConsumerPassword(try access(parsed), parsed.operands[0])
                : .setConsumerPassword(try access(parsed), parsed.operands[0])
        case .tokensCreate: try tokenCreation(parsed)
        case .tokensList: .listTokens(try access(parsed), try format(parsed), consistency(parsed))
        case .tokensRevoke: .revokeToken(try access(parsed), parsed.operands[0])
        case .cachePurge: .purgeCache(try access(parsed), try purge(parsed))
        case .secretsList: .secrets(.listSecrets(try access(parsed), try format(parsed), consistency(parsed)))
        case .secretsSet: .secrets(try secretUpdate(parsed))
        case .secretsRemove: .secrets(.removeSecret(try access(parsed), try storedName(parsed)))
        case .certificatesList: .secrets(.listCertificates(try access(parsed), try format(parsed), consistency(parsed)))
        case .certificatesAdd:
            .secrets(.addCertificate(try access(parsed), try storedName(parsed), files: Array(parsed.operands[1...])))
        case .certificatesRemove: .secrets(.removeCertificate(try access(parsed), try storedName(parsed)))
        case .encryptionKeyShow: .secrets(.showKey(try access(parsed), try format(parsed), consistency(parsed)))
        case .encryptionKeyRotate: .secrets(.rotateKey(try access(parsed)))
        case .encryptionKeyImport: .secrets(.importKey(file: parsed.operands[0], configPath: try configPath(parsed)))
        case .snapshotSave:
            .saveSnapshot(
                try access(parsed), file: parsed.operands[0], consistency(parsed),
                passphraseFile: parsed.value("--passphrase-file"))
        case .snapshotShow: .showSnapshot(file: parsed.operands[0], passphraseFile: parsed.value("--passphrase-file"))
        case .snapshotRestore: try restore(parsed)
        case .forceNewCluster:
            .forceNewCluster(configPath: try configPath(parsed), isConfirmed: parsed.has("--yes"))
        case .backendList: .listBackends(try access(parsed), try format(parsed))
        case .backendSelect:
            .selectBackend(
                try access(parsed), BackendKey(upstream: parsed.operands[0], address: try address(parsed.operands[1])))
        case .backendEnable: try modeChange(parsed, .enabled)
        case .backendUndrain: try modeChange(parsed, .enabled)
        case .backendAdd, .backendWeight, .backendRemove: try backendEdit(parsed)
        case .explain: try explanation(parsed)
        case .routeWeight: try routeWeight(parsed)
        case .backendRegister: try registration(parsed)
        case .backendDeregister: .deregister(try access(parsed), try registrationKey(parsed))
        case .backendDrain: try modeChange(parsed, .draining)
        case .backendDisable: try modeChange(parsed, .disabled)
        }
    }

    private static func helpTopic(of words: [String]) throws(UsageError) -> CLIInvocation {
        if words.isEmpty { return .help(nil) }
        if words.count == 1, CommandName.isGroup(words[0]) { return .groupHelp(words[0]) }
        return .help(try ParsedArguments(words + ["--help"]).command)
    }

    private static func shell(_ name: String) throws(UsageError) -> ShellCompletion {
        guard let shell = ShellCompletion(rawValue: name) else {
            let known = ShellCompletion.allCases.map(\.rawValue).joined(separator: ", ")
            throw UsageError("no completions for \(printable(name)); use \(known)")
        }
        return shell
    }

    static func configPath(_ parsed: ParsedArguments) throws(UsageError) -> String {
        let operand = parsed.command == .run ? parsed.operands.first : nil
        if operand != nil, parsed.has("--config") { throw UsageError("FILE and --config cannot be used together") }
        guard let path = parsed.value("--config") ?? operand else {
            throw UsageError("\(parsed.command.rawValue) needs --config FILE, the node file")
        }
        return path
    }

    private static func basePort(_ parsed: ParsedArguments) throws(UsageError) -> UInt16 {
        guard let text = parsed.value("--base-port") else { return DemoPortsAndPaths.defaultBasePort }
        guard let port = UInt16(text), DemoPortsAndPaths.basePorts.contains(port) else {
            let (first, last) = (DemoPortsAndPaths.basePorts.lowerBound, DemoPortsAndPaths.basePorts.upperBound)
            throw UsageError("--base-port \(printable(text)) is not a number from \(first) to \(last)")
        }
        return port
    }

    private static func demoBackend(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        guard let text = parsed.value("--listen") else { throw UsageError("demo-backend needs --listen IP:PORT") }
        guard let listen = SocketAddress(text) else {
            throw UsageError("--listen \(printable(text)) is not IP:PORT, such as 127.0.0.1:9001")
        }
        let name = parsed.value("--name") ?? text
        guard name.utf8.count <= 64, name.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) else {
            throw UsageError("--name can have at most 64 visible ASCII characters")
        }
        return .demoBackend(listen: listen, name: name)
    }

    /// Parses the options for connecting to the admin API. `option` is the name of the option that lists the endpoints.
    static func access(_ parsed: ParsedArguments, option: String = "--admin") throws(UsageError) -> AdminClientOptions {
        let configPath = parsed.value("--config")
        let token = parsed.value("--token-file")
        let certificate = try certificate(parsed)
        let authority = certificate == nil ? parsed.value("--ca") : nil
        guard let list = parsed.value(option) else {
            return AdminClientOptions(
                addresses: nil, configPath: configPath, tokenPath: token, certificate: certificate, authority: authority
            )
        }
        if configPath != nil { throw UsageError("\(option) and --config cannot be used together") }
        return AdminClientOptions(
            addresses: try AdminClientOptions.addresses(list, source: option), configPath: nil, tokenPath: token,
            certificate: certificate, authority: authority)
    }

    private static func certificate(_ parsed: ParsedArguments) throws(UsageError) -> NodeCertificateFiles? {
        switch (parsed.value("--ca"), parsed.value("--certificate"), parsed.value("--key")) {
        case (_, nil, nil): return nil
        case (let authority?, let certificate?, let key?):
            return NodeCertificateFiles(authority: authority, certificate: certificate, key: key)
        case _: throw UsageError("--certificate and --key must be used together, and with --ca")
        }
    }

    static func consistency(_ parsed: ParsedArguments) -> AdminServices.Consistency {
        parsed.has("--stale") ? .stale : .linearizable
    }

    static func format(_ parsed: ParsedArguments) throws(UsageError) -> OutputFormat {
        guard let formatName = parsed.value("--format") else { return .table }
        guard let format = OutputFormat(rawValue: formatName) else {
            throw UsageError("--format \(printable(formatName)) is unknown; use table or json")
        }
        return format
    }

    private static func consumerKey(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        guard let key = parsed.value("--revoke") else {
            return .makeConsumerKey(try access(parsed), parsed.operands[0])
        }
        return .revokeConsumerKey(try access(parsed), parsed.operands[0], key: key)
    }

    private static func purge(_ parsed: ParsedArguments) throws(UsageError) -> CachePurgeDocument {
        let document = CachePurgeDocument(
            path: parsed.operands.first, exact: parsed.has("--exact") ? true : nil, tag: parsed.value("--tag"),
            all: parsed.has("--all") ? true : nil)
        do {
            _ = try document.purge()
        } catch {
            throw UsageError("\(error.message); \(error.hint)")
        }
        return document
    }

    private static func modeChange(_ parsed: ParsedArguments, _ mode: BackendAdminMode) throws(UsageError)
        -> CLIInvocation
    {
        let address = try address(parsed.operands[parsed.operands.count - 1])
        let upstream = parsed.operands.count == 2 ? parsed.operands[0] : nil
        return .setMode(try access(parsed), mode, upstream: upstream, address, isConfirmed: parsed.has("--yes"))
    }
}

package enum OutputFormat: String, Hashable, Sendable, CaseIterable {
    case table
    case json
}
