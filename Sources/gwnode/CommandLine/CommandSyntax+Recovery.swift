extension CommandName {
    private static let confirmation = OptionSyntax.flag("--yes", "Do it. Without --yes, only print what would happen.")

    static let snapshotSaveSyntax = CommandSyntax(
        operands: "FILE", operandCount: 1...1,
        options: accessOptions + [staleOption],
        summary: "Saves a backup of the cluster's state.",
        details: """
            The backup contains the configuration with its history, the members, the events, and all keys with their \
            values. Protect it like these. An existing FILE is replaced only when the new one is complete. Use - to \
            write to standard output.
            """,
        examples: [("gwnode snapshot save /var/backups/gwnode.snapshot", "A nightly backup, from cron")])

    static let snapshotShowSyntax = CommandSyntax(
        operands: "FILE", operandCount: 1...1,
        summary: "Verifies a backup and shows what is in it.",
        examples: [("gwnode snapshot show /var/backups/gwnode.snapshot", "Is the backup good?")])

    static let snapshotRestoreSyntax = CommandSyntax(
        operands: "FILE", operandCount: 1...1,
        options: [
            .value("--config", "FILE", "Node file of this machine."),
            .value("--token", "WORD", "Token that the first restored node printed. Omit it on the first node."),
            confirmation,
        ],
        summary: "Restores a cluster from a backup when no node is left.",
        details: """
            Run it on every machine before you start any node: on the first without --token, on the others with the token \
            that the first one printed. The data directory must be empty. The node files must list the same peers.

            Changes made after the backup are lost. Never start nodes that still have data of the old cluster: they \
            could claim the virtual addresses.
            """,
        examples: [
            ("gwnode snapshot restore s --config /etc/gwnode/node.json5 --yes", "On the first machine"),
            ("gwnode snapshot restore s --config /etc/gwnode/node.json5 --token 8c1f --yes", "On the others"),
        ])

    static let forceNewClusterSyntax = CommandSyntax(
        options: [
            .value("--config", "FILE", "Node file of the stopped node that survives."), confirmation,
        ],
        summary: "Recovers from a permanent loss of quorum, with one node.",
        details: """
            The stopped node becomes the only member of the cluster. Choose the node with the highest APPLIED in \
            `gwnode status --stale --wide`. Changes that only the lost nodes had are gone.

            The other nodes are removed for good. Never start them again: together they may still have a majority and \
            claim the virtual addresses. Afterwards start this node, and add new ones with `gwnode members add`.
            """,
        examples: [
            ("gwnode force-new-cluster --config /etc/gwnode/node.json5 --yes", "Two of three machines are lost")
        ])
}
