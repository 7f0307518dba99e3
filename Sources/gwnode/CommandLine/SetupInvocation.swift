import Admin
import Configuration
import HTTP
import Model
import Node
import Posix
import State

/// The options of `init` and `join` that describe this machine.
package struct MachineOptions: Equatable, Sendable {
    static let defaultRaftPort: UInt16 = 8101
    static let defaultAdminPort: UInt16 = 8091

    package var name: String?
    package var raft: SocketAddress?
    package var remoteAdmin: SocketAddress?
    package var interface: String?
    package var directory: String?
}

package struct InitOptions: Equatable, Sendable {
    package enum Source: Equatable, Sendable {
        case new(cluster: String, address: SocketAddress, backends: [HostPort], WithoutQuorumPolicy)
        case backup(String, BackupKeySource)
    }

    package var source: Source
    package var timing: FailoverTimingProfile
    package var tokenPath: String?
    package var machine: MachineOptions
}

package struct JoinOptions: Equatable, Sendable {
    package enum TokenSource: Equatable, Sendable {
        case argument(JoinToken)
        case file(String)
    }

    package var host: HostPort
    package var token: TokenSource
    package var replaces: String?
    package var isWitness: Bool
    package var timeout: Nanoseconds
    package var machine: MachineOptions
}

/// A parsed command that sets up a cluster or manages whom it trusts.
package enum SetupInvocation: Equatable, Sendable {
    case initialize(InitOptions)
    case join(JoinOptions)
    case createToken(AdminClientOptions, JoinTokenRequestDocument, OutputFormat)
    case listTokens(AdminClientOptions, OutputFormat)
    case revokeToken(AdminClientOptions, JoinToken.ID)
    case generateToken
    case secure(AdminClientOptions, rotates: Bool)

    func run(_ client: (AdminClientOptions) throws(CommandError) -> ClusterAdminClient) throws(CommandError) -> ExitCode
    {
        switch self {
        case .initialize(let options): try InitCommand(options).run()
        case .join(let options): try JoinCommand(options).run()
        case .createToken(let access, let request, let format):
            try TrustCommands.createToken(client(access), request, format)
        case .listTokens(let access, let format): try TrustCommands.listTokens(client(access), format)
        case .revokeToken(let access, let id): try TrustCommands.revokeToken(client(access), id)
        case .generateToken: Terminal.write(JoinToken.random().text + "\n")
        case .secure(let access, let rotates): try TrustCommands.secure(client(access), rotates: rotates)
        }
        return .success
    }
}

extension SetupInvocation {
    static func initialize(_ parsed: ParsedArguments) throws(UsageError) -> SetupInvocation {
        .initialize(
            InitOptions(
                source: try source(parsed), timing: try choice("--timing", parsed) ?? .lan,
                tokenPath: parsed.value("--token-file"), machine: try machine(parsed)))
    }

    static func join(_ parsed: ParsedArguments) throws(UsageError) -> SetupInvocation {
        // The operands are not quoted in errors, because one of them is a secret.
        let (text, port) = (parsed.operands[0], MachineOptions.defaultRaftPort)
        guard JoinToken(parsing: text) == nil,
            let host = IPAddress(text).map({ HostPort(SocketAddress(ip: $0, port: port)) }) ?? HostPort(parsing: text)
                ?? HostPort(parsing: "\(text):\(port)")
        else { throw UsageError("the first argument must be the address of a node, such as 192.0.2.11") }
        let token: JoinOptions.TokenSource
        switch (parsed.operands.dropFirst().first, parsed.value("--token-file")) {
        case (nil, let path?): token = .file(path)
        case (CommandLineFileIO.standardStream, nil): token = .file(CommandLineFileIO.standardStream)
        case (let text?, nil):
            guard let value = JoinToken(parsing: text) else {
                throw UsageError(
                    "this is not a join token; copy all of it, or run `gwnode join-tokens create` on a node")
            }
            token = .argument(value)
        case _: throw UsageError("join needs either TOKEN or --token-file; `gwnode join-tokens create` prints a token")
        }
        return .join(
            JoinOptions(
                host: host, token: token, replaces: try name("--replace", parsed), isWitness: parsed.has("--witness"),
                timeout: .seconds(UInt64(try seconds("--timeout", parsed) ?? 300)), machine: try machine(parsed)))
    }

    static func createToken(_ parsed: ParsedArguments) throws(UsageError) -> SetupInvocation {
        let request = JoinTokenRequestDocument(
            uses: try CLIInvocation.number("--uses", parsed, JoinTokenRecord.Limit.uses),
            ttlSeconds: try seconds("--ttl", parsed))
        return .createToken(try CLIInvocation.access(parsed), request, try CLIInvocation.format(parsed))
    }

    static func revokeToken(_ parsed: ParsedArguments) throws(UsageError) -> SetupInvocation {
        guard let id = JoinToken.ID(parsing: parsed.operands[0]) ?? JoinToken(parsing: parsed.operands[0])?.id else {
            throw UsageError("this is not the ID of a join token; see `gwnode join-tokens list`")
        }
        return .revokeToken(try CLIInvocation.access(parsed), id)
    }

    private static func source(_ parsed: ParsedArguments) throws(UsageError) -> InitOptions.Source {
        if let backup = parsed.value("--from") {
            if let option = ["--address", "--to", "--cluster", "--without-quorum"].first(where: parsed.has) {
                throw UsageError("\(option) cannot be used with --from, because the backup has that setting")
            }
            return .backup(backup, try BackupKeySource(parsed))
        }
        if let option = CommandName.backupKeyOptions.map(\.name).first(where: parsed.has) {
            throw UsageError("\(option) needs --from BACKUP")
        }
        guard let address = try address("--address", parsed, defaultPort: 80) else {
            throw UsageError("init needs --address IP, an unused address in this machine's network, or --from BACKUP")
        }
        var backends: [HostPort] = []
        for text in parsed.value("--to")?.split(separator: ",", omittingEmptySubsequences: false) ?? [] {
            let backend = try CLIInvocation.target(String(text))
            if !backends.contains(backend) { backends.append(backend) }
        }
        return .new(
            cluster: try name("--cluster", parsed) ?? "main", address: address, backends: backends,
            try choice("--without-quorum", parsed) ?? .release)
    }

    private static func machine(_ parsed: ParsedArguments) throws(UsageError) -> MachineOptions {
        MachineOptions(
            name: try name("--name", parsed),
            raft: try address("--raft", parsed, defaultPort: MachineOptions.defaultRaftPort),
            remoteAdmin: try address("--remote-admin", parsed, defaultPort: MachineOptions.defaultAdminPort),
            interface: parsed.value("--interface"), directory: parsed.value("--directory"))
    }

    private static func name(_ option: String, _ parsed: ParsedArguments) throws(UsageError) -> String? {
        guard let text = parsed.value(option) else { return nil }
        guard Schema<String>.isName(text) else {
            throw UsageError("\(option) \(printable(text)) is not a name of 1 to 64 letters, digits, `-`, `_` and `.`")
        }
        return text
    }

    private static func address(
        _ option: String, _ parsed: ParsedArguments, defaultPort: UInt16
    ) throws(UsageError) -> SocketAddress? {
        guard let text = parsed.value(option) else { return nil }
        guard let address = IPAddress(text).map({ SocketAddress(ip: $0, port: defaultPort) }) ?? SocketAddress(text),
            address.port != 0, !address.ip.isUnspecified, !address.ip.isMulticast
        else { throw UsageError("\(option) \(printable(text)) is not IP or IP:PORT, such as 192.0.2.10") }
        return address
    }

    private static func seconds(_ option: String, _ parsed: ParsedArguments) throws(UsageError) -> Int? {
        guard let text = parsed.value(option) else { return nil }
        guard let seconds = parseDuration(text).flatMap({ Int(exactly: $0.seconds) }),
            JoinTokenRecord.Limit.lifetimeSeconds.contains(seconds)
        else { throw UsageError("\(option) \(printable(text)) is not a duration from 1s to a year, such as 10m or 2h") }
        return seconds
    }

    private static func choice<Value: CaseIterable & RawRepresentable<String>>(
        _ option: String, _ parsed: ParsedArguments
    ) throws(UsageError) -> Value? {
        guard let text = parsed.value(option) else { return nil }
        guard let value = Value(rawValue: text) else {
            let known = Value.allCases.map(\.rawValue).joined(separator: ", ")
            throw UsageError("\(option) \(printable(text)) is unknown; use \(known)")
        }
        return value
    }
}
