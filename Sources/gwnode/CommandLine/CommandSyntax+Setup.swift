extension CommandName {
    private static func machineOptions(defaultRaft: String) -> [OptionSyntax] {
        [
            .value("--name", "NAME", "Name of this node. Default: the host name."),
            .value(
                "--raft", "IP[:PORT]",
                "Address at which the other nodes reach this one. Default: \(defaultRaft), port 8101."),
            .value(
                "--remote-admin", "IP[:PORT]",
                "Address of the admin API for other machines. Default: the same IP, port 8091."),
            .value("--interface", "NAME", "Interface for the virtual address. Default: the one in its network."),
            .value("--directory", "DIR", "Keep all files in DIR, leave systemd alone, and start nothing."),
        ]
    }

    static let initSyntax = CommandSyntax(
        options: [
            .value(
                "--address", "IP[:PORT]",
                "The virtual address, which must be unused, and its HTTP port. Default port: 80."),
            .list("--to", "HOST:PORT[,...]", "Servers to forward requests to."),
            .value("--cluster", "NAME", "Name of the cluster. Default: main."),
            .value(
                "--without-quorum", "release|hold", "With hold, two machines are enough for failover. Default: release."
            ),
            .value("--timing", "PROFILE", "Failure detection: fast, lan, calm, cautious or wan. Default: lan."),
            .value("--token-file", "FILE", "Use the join token in FILE, or - for standard input. Default: a new one."),
            .value("--from", "BACKUP", "Restore this backup instead of starting with a new configuration."),
        ] + backupKeyOptions + machineOptions(defaultRaft: "its address in the virtual address's network"),
        summary: "Creates a cluster on this machine.",
        details: """
            Writes the node file, creates the cluster's CA and encryption key, starts the service, and prints the \
            `gwnode join` command for the other machines. Its token admits two machines within an hour. It is safe to \
            run the command again.

            Use --from only if no node of the old cluster is left. Changes made after the backup are lost.
            """,
        examples: [
            ("gwnode init --address 192.0.2.10 --to 192.0.2.21:8080,192.0.2.22:8080", "On the first machine"),
            ("gwnode init --from gwnode.snapshot", "After losing all machines"),
        ])

    static let joinSyntax = CommandSyntax(
        operands: "HOST[:PORT] [TOKEN]", operandCount: 1...2,
        options: [
            .value("--token-file", "FILE", "Read the token from FILE, or - for standard input."),
            .value("--replace", "NODE", "Remove this member, which must be down, in the same step."),
            .flag("--witness", "Vote, but serve no clients and hold no address."),
            .value("--timeout", "DURATION", "Time to wait for the cluster. Default: 5m."),
        ] + machineOptions(defaultRaft: "the one from which it reaches HOST"),
        summary: "Adds this machine to a cluster.",
        details: """
            HOST is any node of the cluster. `gwnode init` and `gwnode join-tokens create` print the token. The command \
            writes the node file, starts the service, waits until the node has caught up, and says whether failover \
            works. It is safe to run it again, even after an interruption.

            Other users of this machine can see a token on the command line; --token-file avoids that.
            """,
        examples: [
            ("gwnode join 192.0.2.11 --token-file token", "On each further machine"),
            ("gwnode join 192.0.2.11 --token-file token --replace gw2", "On the replacement for gw2"),
        ])

    static let joinTokensCreateSyntax = CommandSyntax(
        options: accessOptions + [
            .value("--uses", "N", "Number of machines that can join, 1 to 64. Default: 2."),
            .value("--ttl", "DURATION", "Time until the token expires. Default: 1h."), formatOption,
        ],
        summary: "Creates a token for `gwnode join`.",
        details: "The token is shown only once. A machine that joins receives all of the cluster's secrets.",
        examples: [("gwnode join-tokens create --uses 1 --ttl 10m", "Admit one machine within ten minutes")])

    static let joinTokensListSyntax = CommandSyntax(
        options: accessOptions + [formatOption], summary: "Lists the join tokens that are still valid.")

    static let joinTokensRevokeSyntax = CommandSyntax(
        operands: "ID", operandCount: 1...1, options: accessOptions, summary: "Revokes a join token.",
        details: "Nodes that have joined with it stay in the cluster.",
        examples: [("gwnode join-tokens revoke 5f3a0c11d2b7e946", "Revoke a token from the list")])

    static let joinTokensGenerateSyntax = CommandSyntax(
        summary: "Prints a token for a cluster that does not exist yet.",
        details:
            "Pass it to both `gwnode init` and `gwnode join`, so that all machines can be set up at the same time.",
        examples: [("gwnode join-tokens generate > token", "Prepare a token for cloud-init")])

    static let membersSecureSyntax = CommandSyntax(
        options: accessOptions + [.flag("--rotate", "Replace the CA and the keys if the cluster already has them.")],
        summary: "Gives the cluster its own CA, and each node a new key.",
        details: """
            A cluster that was set up by hand switches to TLS without an outage, and accepts `gwnode join` from then \
            on. All members must be running. A rotation also revokes all join tokens.
            """,
        examples: [
            ("gwnode members secure", "Secure a cluster that was set up by hand"),
            ("gwnode members secure --rotate", "After a machine was stolen"),
        ])
}
