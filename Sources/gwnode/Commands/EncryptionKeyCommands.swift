import Admin
import Model
import Node
import Posix
import TLS

enum EncryptionKeyCommands {
    /// How long a replacement may make no progress before the command stops waiting for it.
    private static let stallTimeout = Nanoseconds.seconds(15)

    static func describe(
        _ client: ClusterAdminClient, _ consistency: AdminServices.Consistency = .linearizable
    ) throws(CommandError) -> EncryptionKeyDocument {
        try client.send(expecting: EncryptionKeyDocument.self, .get("/v1/encryption-key", [], consistency))
    }

    static func rows(of key: EncryptionKeyDocument) -> [[String]] {
        [
            ["KEY", "NEXT KEY", "SEALED VALUES", "WITH EARLIER KEYS"],
            [key.id ?? "none", key.nextId ?? "-", "\(key.sealedValues)", earlierValues(of: key)],
        ]
    }

    private static func earlierValues(of key: EncryptionKeyDocument) -> String {
        let (all, shown) = (key.sealedWithEarlierKeys, 5)
        let rest = all.count > shown ? " and \(all.count - shown) more" : ""
        return all.isEmpty ? "-" : all.prefix(shown).joined(separator: ", ") + rest
    }

    static func rotate(_ client: ClusterAdminClient) throws(CommandError) {
        let id = try client.send(expecting: NewEncryptionKeyDocument.self, .post("/v1/encryption-key/rotate", [])).id
        var key = try describe(client)
        var deadline = Instant.now() + stallTimeout
        while key.id != id || !key.sealedWithEarlierKeys.isEmpty {
            guard Instant.now() < deadline else { throw stalled(key, waitingFor: id) }
            sleep(for: .milliseconds(100))
            // The cluster continues through an election, so a failed read is no reason to give up.
            guard let next = try? describe(client) else { continue }
            if next.id != key.id || next.sealedWithEarlierKeys != key.sealedWithEarlierKeys {
                deadline = .now() + stallTimeout
            }
            key = next
        }
        let sealed = counted(key.sealedValues, "value")
        Terminal.write(printable("the encryption key is now \(id), and it seals \(sealed); take a new backup") + "\n")
    }

    private static func stalled(_ key: EncryptionKeyDocument, waitingFor id: String) -> CommandError {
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

    static func importKey(_ file: String, configPath: String) throws(CommandError) {
        let key = try SecretInput.encryptionKey(in: file)
        let node = try OfflineDataDirectory(configPath: configPath)
        try node.store(key)
        Terminal.write(printable("\(node.configuration.encryptionKeyPath) has the encryption key \(key)") + "\n")
    }
}
