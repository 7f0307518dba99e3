import State

extension CommandName {
    static let secretsListSyntax = CommandSyntax(
        options: accessOptions + [formatOption, staleOption], summary: "Lists the secrets, without their values.")

    // A second operand is accepted so that the error about it does not quote the value.
    static let secretsSetSyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...2,
        options: accessOptions + [.value("--file", "FILE", "Read the value from this file.")],
        summary: "Stores a secret in the cluster, or changes its value.",
        details: """
            Prompts for the value, or reads it from standard input. It is text of up to \
            \(ReplicatedSecrets.Limit.valueBytes) bytes, and a final line break is dropped. The gateway file refers to \
            it as `${secret:NAME}`. A new value takes effect at once, and no command shows it again.
            """,
        examples: [
            ("gwnode secrets set chat-key", "Prompt for the value"),
            ("gwnode secrets set chat-key --file chat.txt", "Read it from a file"),
        ])

    static let secretsRemoveSyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...1, options: accessOptions,
        summary: "Removes a secret that the configuration does not use.")

    static let certificatesListSyntax = CommandSyntax(
        options: accessOptions + [formatOption, staleOption], summary: "Lists the certificates added to the cluster.")

    static let certificatesAddSyntax = CommandSyntax(
        operands: "NAME FILE...", operandCount: 2...16, options: accessOptions,
        summary: "Stores a certificate for listeners, or replaces it.",
        details: """
            The PEM files contain the certificate, then its intermediates, and anywhere its private key. A listener \
            uses it with `certificates: ["NAME"]`. To renew it, add it again: all nodes serve the new one at once.
            """,
        examples: [("gwnode certificates add shop fullchain.pem privkey.pem", "Store a certificate as shop")])

    static let certificatesRemoveSyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...1, options: accessOptions,
        summary: "Removes a stored certificate that no listener uses.")

    static let encryptionKeyShowSyntax = CommandSyntax(
        options: accessOptions + [formatOption, staleOption],
        summary: "Shows the ID of the key that seals secrets.")

    static let encryptionKeyRotateSyntax = CommandSyntax(
        options: accessOptions,
        summary: "Replaces the key that seals secrets.",
        details: """
            Creates a key, waits until the nodes have it, and seals all secrets and private keys with it. Clients are \
            served throughout. Without TLS between the nodes, you have to copy the key; `gwnode status` shows how.
            """,
        examples: [("gwnode encryption-key rotate", "After removing a node that you no longer trust")])

    static let encryptionKeyImportSyntax = CommandSyntax(
        operands: "FILE", operandCount: 1...1, options: [.value("--config", "FILE", "Node file of this machine.")],
        summary: "Installs a copy of the encryption key on this machine.",
        details: """
            Writes the key as the owner of the data directory, so that the service can read it. The node may be \
            running, and it keeps its previous key. Use - to read standard input.
            """,
        examples: [
            ("gwnode encryption-key import gwnode.key --config /etc/gwnode/node.json5", "On a node that lacks the key")
        ])

    /// The options that `BackupKeySource` reads.
    static let backupKeyOptions: [OptionSyntax] = [
        .value("--passphrase-file", "FILE", "File with the backup's passphrase. Default: prompt for it."),
        .value("--encryption-key", "FILE", "Copy of encryption.key, for a backup that lacks the key."),
        .flag("--without-key", "Restore without the encryption key. Secrets and certificates are lost."),
    ]
}
