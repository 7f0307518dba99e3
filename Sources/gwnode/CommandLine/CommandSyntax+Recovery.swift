extension CommandName {
    private static let confirmation = OptionSyntax.flag("--yes", "Proceed. Without --yes, this is only a dry run.")

    static let snapshotSaveSyntax = CommandSyntax(
        operands: "FILE", operandCount: 1...1,
        options: accessOptions + [
            staleOption,
            .value("--passphrase-file", "FILE", "Include the encryption key, under the passphrase in FILE; - prompts."),
        ],
        summary: "Saves a backup of the cluster's state.",
        details: """
            The backup contains the configuration with its history, the members, the events, and all keys with their \
            values, so treat it as sensitive. An existing FILE is replaced only when the new one is complete. Use - to \
            write to standard output.

            Secrets and private keys in it are sealed. To restore them, you need the cluster's encryption key: include \
            it with --passphrase-file, or save a node's encryption.key separately.
            """,
        examples: [("gwnode snapshot save /var/backups/gwnode.snapshot", "Take a nightly backup from cron")])

    static let snapshotShowSyntax = CommandSyntax(
        operands: "FILE", operandCount: 1...1,
        options: [.value("--passphrase-file", "FILE", "Also check that the passphrase in FILE opens the backup.")],
        summary: "Verifies a backup and shows what is in it.",
        examples: [("gwnode snapshot show /var/backups/gwnode.snapshot", "Check that a backup is intact")])

    static let snapshotRestoreSyntax = CommandSyntax(
        operands: "FILE", operandCount: 1...1,
        options: [
            .value("--config", "FILE", "Node file of this machine."),
            .value("--token", "WORD", "Token that the first restored node printed. Omit it on the first node."),
            confirmation,
        ] + backupKeyOptions,
        summary: "Restores a cluster from a backup after losing all nodes.",
        details: """
            Run it on every machine before you start any node: on the first without --token, on the others with the token \
            that the first one printed. The data directory must be empty. The node files must list the same peers.

            Changes made after the backup are lost. Never start nodes that still have the old cluster's data: they \
            could claim the virtual addresses.
            """,
        examples: [
            ("gwnode snapshot restore s --config /etc/gwnode/node.json5 --yes", "On the first machine"),
            ("gwnode snapshot restore s --config /etc/gwnode/node.json5 --token 8c1f --yes", "On the others"),
        ])

    static let forceNewClusterSyntax = CommandSyntax(
        options: [
            .value("--config", "FILE", "Node file of the surviving node."), confirmation,
        ],
        summary: "Recovers from permanent loss of quorum using one node.",
        details: """
            The node must be stopped, unless it holds the virtual addresses alone; it then keeps serving through an \
            upgrade in place. It becomes the only member of the cluster. Choose the node with the highest APPLIED in \
            `gwnode status --stale --wide`. Changes that reached only the other nodes are lost.

            The other nodes are removed permanently. Never start them again: they could still form a majority and \
            claim the virtual addresses. Afterwards start this node, and add new ones with `gwnode members add`.
            """,
        examples: [
            ("gwnode force-new-cluster --config /etc/gwnode/node.json5 --yes", "After losing two of three nodes")
        ])
}
