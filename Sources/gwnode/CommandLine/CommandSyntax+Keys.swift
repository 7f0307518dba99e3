import State

extension CommandName {
    private static let ifRevision = OptionSyntax.value(
        "--if-revision", "N", "Fail unless the key is still at revision N.")

    static let keysListSyntax = CommandSyntax(
        operands: "[PREFIX]", operandCount: 0...1, options: accessOptions + [formatOption, staleOption],
        summary: "Lists the keys in the key-value store.",
        examples: [("gwnode keys list deploy/", "List the keys that start with deploy/")])

    static let keysGetSyntax = CommandSyntax(
        operands: "KEY", operandCount: 1...1, options: accessOptions + [staleOption],
        summary: "Prints the value of a key.",
        details: "The value goes to standard output, unchanged, and its revision to standard error.",
        examples: [("gwnode keys get deploy/lock", "Show who holds a lock")])

    static let keysPutSyntax = CommandSyntax(
        operands: "KEY [VALUE]", operandCount: 1...2,
        options: accessOptions + [
            .value("--file", "FILE", "Read the value from this file."),
            .flag("--if-absent", "Fail if the key exists."), ifRevision,
        ],
        summary: "Sets a key.",
        details: """
            All nodes share the keys. The command returns when a majority of nodes has the value on disk. A key is \
            \(KeyValueKey.syntaxDescription). A value has at most \(KeyValueStore.Limit.valueBytes) bytes, and the store at most \
            \(KeyValueStore.Limit.keys) keys.
            """,
        examples: [
            ("gwnode keys put deploy/lock alice --if-absent", "Take a lock; fails if someone else holds it"),
            ("gwnode keys put flags/checkout on", "Set a key unconditionally"),
        ])

    static let keysDeleteSyntax = CommandSyntax(
        operands: "KEY", operandCount: 1...1,
        options: accessOptions + [ifRevision],
        summary: "Deletes a key.",
        examples: [("gwnode keys delete deploy/lock --if-revision 7", "Release a lock only if you still hold it")])
}
