import Gateway

extension CommandName {
    static let consumersListSyntax = CommandSyntax(
        options: accessOptions + [formatOption, staleOption],
        summary: "Lists the consumers, their groups and credentials.",
        details: "Only the first characters of a key are shown. The rest is not stored anywhere.")

    static let consumersAddSyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...1,
        options: accessOptions + [.list("--group", "GROUP", "A group of the consumer. Can be repeated.")],
        summary: "Adds a consumer, or changes its groups.",
        details: "A consumer is an application or a person that uses routes with `auth`.",
        examples: [("gwnode consumers add mobile --group partners", "A consumer in the group partners")])

    static let consumersRemoveSyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...1, options: accessOptions,
        summary: "Removes a consumer. Its credentials stop working at once.")

    static let consumersKeySyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...1,
        options: accessOptions + [
            .value("--revoke", "KEY", "Revoke the key that starts with KEY, as `consumers list` shows it.")
        ],
        summary: "Creates a key for a consumer, or revokes one.",
        details: """
            The key is the last line of the output, and it is shown only once. A consumer can have \
            \(Consumers.Limit.keys) keys, so that you can replace one without an interruption.
            """,
        examples: [
            ("gwnode consumers key mobile", "Create a key"),
            ("gwnode consumers key mobile --revoke gw_a1B2c3", "Revoke a key"),
        ])

    static let consumersPasswordSyntax = CommandSyntax(
        operands: "NAME", operandCount: 1...1,
        options: accessOptions + [.flag("--remove", "Remove the password.")],
        summary: "Sets the password of a consumer.",
        details: """
            Asks for the password, or reads it from the first line of standard input. Clients send it with the name, for \
            routes with `auth: ["basic"]`.
            """,
        examples: [("gwnode consumers password anna", "Asks for the new password of anna")])
}
