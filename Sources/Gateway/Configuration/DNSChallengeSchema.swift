import HTTP
import Model
import Posix

extension Schema where Value == DNSChallengeSettings {
    static let dnsChallenge: Schema = DNSChallengeKeys.schema
        .rule(
            { $0.usesHook || $0.updateProvider != nil }, message: "needs server, keyName and key",
            hint: "set all three for dynamic updates, or use \"hook\" to run the node file's dnsHook"
        )
        .rule(
            at: "hook", { !$0.usesHook || !$0.hasUpdateKeys },
            message: "the hook does not use server, keyName, key or algorithm", hint: "remove them, or remove hook"
        )
        .rule(
            at: "checkServers", { $0.checkServers != [] || $0.wait > .zero },
            message: "without a check, the CA would be told before the record is visible",
            hint: "also set wait, such as wait: \"2m\""
        )
        .map { keys in
            DNSChallengeSettings(
                keys.updateProvider ?? .hook, checkServers: keys.checkServers, wait: keys.wait, timeout: keys.timeout)
        }
        .orShorthand(Schema<HookKeyword>.choice) { _ in DNSChallengeSettings(.hook) }
}

private enum HookKeyword: String, CaseIterable {
    case hook
}

/// The keys of `acme.dns` as they are written, before their combination is checked.
private struct DNSChallengeKeys: Sendable {
    let server: HostPort?
    let keyName: String?
    let key: SecretText?
    let algorithm: TSIGKey.Algorithm?
    let usesHook: Bool
    let checkServers: [SocketAddress]?
    let wait: Nanoseconds
    let timeout: Nanoseconds

    var hasUpdateKeys: Bool { server != nil || keyName != nil || key != nil || algorithm != nil }

    var updateProvider: DNSChallengeSettings.Provider? {
        guard let server, let keyName, let key else { return nil }
        return .update(server: server, key: TSIGKey(name: keyName, algorithm: algorithm ?? .sha256, secret: key))
    }

    static let schema: Schema<DNSChallengeKeys> = .object(
        serverField, keyNameField, keyField, algorithmField, hookField, checkServersField, waitField, timeoutField,
        make: DNSChallengeKeys.init)

    private static let serverField: SchemaField<HostPort?> = .optional(
        "server", Schema<HostPort>.primaryNameServer, parts: .refused,
        "Primary name server of the zone, which accepts dynamic updates (RFC 2136) over TCP."
    ).example("\"192.0.2.53\"")

    private static let keyNameField: SchemaField<String?> = .optional(
        "keyName", Schema<String>.keyName, parts: .refused, "Name of the TSIG key that signs the updates."
    ).example("\"acme\"")

    private static let keyField: SchemaField<SecretText?> = .optional(
        "key", Schema<SecretText>.tsigSecret, parts: .refused, "Secret of that key, in Base64."
    ).example("\"${secret:tsig}\"")

    private static let algorithmField: SchemaField<TSIGKey.Algorithm?> = .optional(
        "algorithm", Schema<TSIGKey.Algorithm>.choice, parts: .refused,
        "Algorithm of that key. Default: \"hmac-sha256\".")

    private static let hookField: SchemaField<Bool> = .optional(
        "hook", .boolean, default: false, parts: .refused, "Run the node file's dnsHook instead of sending updates.")

    private static let checkServersField: SchemaField<[SocketAddress]?> = .optional(
        "checkServers", Schema<[SocketAddress]>.array(of: .nameServer.distinct(), count: 0...8), parts: .refused,
        "Name servers that must have a record before the CA is told. [] turns the check off. "
            + "Default: all authoritative servers of the zone."
    ).example("[\"198.51.100.53\"]")

    private static let waitField: SchemaField<Nanoseconds> = .optional(
        "wait", .duration(from: .zero, to: .seconds(3600)), default: .zero, parts: .refused,
        "Pause after that check, for servers that it cannot see.")

    private static let timeoutField: SchemaField<Nanoseconds> = .optional(
        "timeout", .duration(from: .seconds(1), to: .seconds(3600)), default: DNSChallengeSettings.defaultTimeout,
        parts: .refused,
        "Time that a record may take to reach the checked servers.")
}

extension Schema where Value == HostPort {
    fileprivate static var primaryNameServer: Schema {
        let expected = "an address or name such as \"192.0.2.53\" or \"ns1.example.org:5353\""
        return text(expected) { text throws(SchemaValueError) in
            if let ip = IPAddress(text) { return HostPort(SocketAddress(ip: ip, port: DNSName.serverPort)) }
            let withPort = text.contains(":") ? text : "\(text):\(DNSName.serverPort)"
            guard let server = HostPort(parsing: withPort, allowingTrailingDot: true) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a name server", hint: "use \(expected)")
            }
            return server
        }
    }
}

extension Schema where Value == String {
    fileprivate static var keyName: Schema {
        let expected = "the name of a key, such as \"acme\""
        return text(expected) { text throws(SchemaValueError) in
            guard isHostName(withoutTrailingDot(text)) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a DNS name", hint: "use \(expected)")
            }
            return withoutTrailingDot(text).lowercased()
        }
    }
}

extension Schema where Value == SecretText {
    fileprivate static var tsigSecret: Schema {
        secretText("a Base64 secret", bytes: 4...1024).rule(
            { $0.value.map { Base64.standard.decode($0.utf8) != nil } ?? true }, message: "not Base64",
            hint: "use the key's secret as the name server's configuration has it")
    }
}
