import Admin
import Model
import Node
import Posix
import TLS

struct EncryptionKeyShowCommand: Command {
    static let syntax = CommandSyntax(
        name: "encryption-key show", section: .secure, options: OptionSyntax.access + [.format, .stale],
        summary: "Shows the ID of the key that seals secrets.")

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let key = try options.get(EncryptionKeyDocument.self, at: "/v1/encryption-key")
        let row = [key.id ?? "none", key.nextId ?? "-", "\(key.sealedValues)", earlierValues(of: key)]
        options.format.write(key, or: TextTable(["KEY", "NEXT KEY", "SEALED VALUES", "WITH EARLIER KEYS"], [row]).text)
    }
}

struct EncryptionKeyRotateCommand: Command {
    static let syntax = CommandSyntax(
        name: "encryption-key rotate", section: .secure, options: OptionSyntax.access,
        summary: "Replaces the key that seals secrets.",
        details: """
            Creates a key, waits until the nodes have it, and seals all secrets and private keys with it. Clients are \
            served throughout. Without TLS between the nodes, you have to copy the key; `gwnode status` shows how.
            """,
        examples: [("gwnode encryption-key rotate", "After removing a node that you no longer trust")])

    /// How long a replacement may make no progress before the command stops waiting for it.
    private static let stallTimeout = Nanoseconds.seconds(15)

    private let access: AdminClientOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { access = try AdminClientOptions(arguments) }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        var id = try client.send(expecting: NewEncryptionKeyDocument.self, .post("/v1/encryption-key/rotate", [])).id
        var key = try client.send(expecting: EncryptionKeyDocument.self, .get("/v1/encryption-key"))
        var deadline = Instant.now() + Self.stallTimeout
        while key.id != id || !key.sealedWithEarlierKeys.isEmpty {
            guard Instant.now() < deadline else { throw stalled(key, waitingFor: id) }
            sleep(for: .milliseconds(100))
            // The cluster continues through an election, so a failed read is no reason to give up.
            guard let next = try? client.send(expecting: EncryptionKeyDocument.self, .get("/v1/encryption-key"))
            else { continue }
            if next.id != key.id || next.sealedWithEarlierKeys != key.sealedWithEarlierKeys {
                deadline = .now() + Self.stallTimeout
            }
            key = next
            // A parallel rotation may have superseded this one, and replaces the old key just as well.
            id = key.nextId ?? key.id ?? id
        }
        let sealed = counted(key.sealedValues, "value")
        Terminal.write(printable("the encryption key is now \(id), and it seals \(sealed); take a new backup") + "\n")
    }

    private func stalled(_ key: EncryptionKeyDocument, waitingFor id: String) -> CommandError {
        guard key.id == id else {
            return CommandError(
                .failure,
                "the new encryption key \(id) takes over once every running node has it; "
                    + "`gwnode status` shows how to copy it, and you need not repeat this command")
        }
        return CommandError(
            .failure,
            "the encryption key is now \(id), but these still have an earlier one: \(earlierValues(of: key)); "
                + "if that key is lost, set them again. ACME certificates are ordered again automatically")
    }
}

struct EncryptionKeyImportCommand: Command {
    static let syntax = CommandSyntax(
        name: "encryption-key import", section: .secure,
        operands: "FILE", operandCount: 1...1, options: [.value("--config", "FILE", "Node file of this machine.")],
        summary: "Installs a copy of the encryption key on this machine.",
        details: """
            Writes the key as the owner of the data directory, so that the service can read it. The node may be \
            running, and it keeps its previous key. Use - to read standard input.
            """,
        examples: [
            ("gwnode encryption-key import gwnode.key --config /etc/gwnode/node.json5", "On a node that lacks the key")
        ])

    private let file: String
    private let configPath: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (file, configPath) = (arguments.operands[0], try arguments.nodeFile())
    }

    func run() throws(CommandError) {
        let key = try SecretInput.encryptionKey(in: file)
        let node = try OfflineDataDirectory(configPath: configPath)
        try node.store(key)
        Terminal.write(printable("\(node.configuration.encryptionKeyPath) has the encryption key \(key)") + "\n")
    }
}

private func earlierValues(of key: EncryptionKeyDocument) -> String {
    let (all, shown) = (key.sealedWithEarlierKeys, 5)
    let rest = all.count > shown ? " and \(all.count - shown) more" : ""
    return all.isEmpty ? "-" : all.prefix(shown).joined(separator: ", ") + rest
}
