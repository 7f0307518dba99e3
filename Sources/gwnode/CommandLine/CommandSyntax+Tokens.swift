extension CommandName {
    static let tokensCreateSyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...1,
        options: accessOptions + [
            .value("--role", "ROLE", "read, register, operate, configure or admin."),
            .list("--part", "NAME", "Limit the role configure to this part. Repeatable."),
            .list("--upstream", "NAME", "Limit the role register to this upstream. Repeatable."),
            .value("--expires", "DURATION", "Lifetime, such as 12h or 90d. Default: unlimited."),
            .value("--directory", "DIR", "Write the token to DIR/NAME.token and the CA to DIR/NAME-ca.crt."),
            formatOption,
        ],
        summary: "Creates a token for the admin API.",
        details: """
            Prints the nodes' addresses, the CA and, on the last line, the token, which is shown only once.

            read sees the status, metrics and dashboard. register adds backends that register themselves. operate also \
            reads, and drains, purges, sets route weights and moves the leader. configure can do all of that and change \
            the configuration. admin can do everything.
            """,
        examples: [
            ("gwnode tokens create prometheus --role read", "A token for monitoring"),
            ("gwnode tokens create shop-ci --role configure --part shop", "A token that changes only the part shop"),
        ])

    static let tokensListSyntax = CommandSyntax(
        options: accessOptions + [formatOption, staleOption], summary: "Lists the tokens of the admin API.",
        details: "Only the first characters of a token are shown. The rest is not stored anywhere.")

    static let tokensRevokeSyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...1, options: accessOptions,
        summary: "Revokes a token of the admin API.")
}
