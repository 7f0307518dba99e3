extension CommandName {
    private static let ifRevision = OptionSyntax.value(
        "--if-revision", "N", "Fail unless revision N is still in force.")

    static let partOption = OptionSyntax.value(
        "--part", "NAME", "Only this part, or only the main file if NAME is main.")
    private static let messageOption = OptionSyntax.value(
        "--message", "TEXT", "Reason for the change, shown in the history.")

    /// The help sentence on environment variables, shared by the commands that read configuration files.
    static let environmentDetails =
        "`${NAME}` in a file is replaced with the environment variable NAME; write `$${` for a literal `${`."

    static let referenceSyntax = CommandSyntax(
        options: [.value("--schema", "node|gateway", "Print a JSON Schema for editors instead.")],
        summary: "Prints the configuration reference in Markdown.",
        examples: [("gwnode reference --schema gateway > gateway.schema.json", "Get autocompletion in your editor")])

    static let configShowSyntax = CommandSyntax(
        options: accessOptions + [
            .value("--revision", "N", "Print this revision instead. See `gwnode config history`."),
            .value("--part", "NAME", "Print this part instead of the main file."),
            .value("--format", "json5|json", "With json, convert the text and drop its comments."), staleOption,
        ],
        summary: "Prints the gateway configuration in force.",
        details: "The text goes to standard output and its revision number to standard error.",
        examples: [("gwnode config show > gateway.json5", "Save the configuration to edit it")])

    static let configApplySyntax = CommandSyntax(
        operands: "FILE...", operandCount: 1...1001,
        options: accessOptions + [
            .value("--part", "NAME", "Apply FILE as this part."),
            .flag("--prune", "Remove the parts that are not given."),
            .flag("--dry-run", "Only check the files against the cluster."), ifRevision, messageOption,
        ],
        summary: "Applies a gateway file or parts to the whole cluster.",
        details: """
            Several files become one revision. The one with listeners is the main file, and each other one is the part \
            that is called like the file. Parts that are not given stay.

            Use - as FILE to read standard input. If the file is invalid, all errors are printed and nothing changes. \
            An unchanged file creates no new revision. \(environmentDetails) The cluster stores and displays the \
            substituted values, so do not use variables for secrets.
            """,
        examples: [
            ("gwnode config apply gateway.json5 --if-revision 4", "Fail if someone else has applied a change since"),
            ("gwnode config apply - --message release-7", "Apply from a pipe, with a message for the history"),
            ("gwnode config apply gateway.json5 shop.json5 blog.json5", "Apply the main file and two parts"),
            ("gwnode config apply --part shop shop.json5", "Apply one part"),
        ])

    static let configPartsSyntax = CommandSyntax(
        options: accessOptions + [formatOption, staleOption], summary: "Lists the parts, each with its last change.",
        examples: [("gwnode config parts", "See who changed each part last")])

    static let configRemoveSyntax = CommandSyntax(
        operands: "[PART]", operandCount: 0...1,
        options: accessOptions + [.value("--part", "NAME", "The part, in place of PART."), ifRevision, messageOption],
        summary: "Removes a part with its routes and upstreams.",
        details: "The part keeps its history, so `gwnode config rollback --part` restores it.",
        examples: [("gwnode config remove shop", "Remove the part shop")])

    static let configHistorySyntax = CommandSyntax(
        options: accessOptions + [partOption, formatOption, staleOption],
        summary: "Lists configuration revisions, newest first.",
        details:
            "The cluster keeps the last 20 revisions of each file, up to 12 MiB for the main file and for all parts.",
        examples: [("gwnode config show --revision 3", "Print a revision from the list")])

    static let configDiffSyntax = CommandSyntax(
        operands: "[FILE...]", operandCount: 0...1001,
        options: accessOptions + [
            .value(
                "--from", "N",
                "Compare with revision N. Default: the one in force if FILE is given, else the previous one."),
            .value("--to", "N", "Show changes up to revision N. Default: the one in force. Not with FILE."),
            .flag("--exit-code", "Exit with 1 if there are differences."), partOption, staleOption,
        ],
        summary: "Shows what a file would change, or what changed last.",
        details: "Prints a unified diff, or nothing if the texts are the same. Line endings are ignored.",
        examples: [
            ("gwnode config diff gateway.json5", "Preview the changes in a file"),
            ("gwnode config diff", "Show what the last revision changed"),
            ("gwnode config diff --from 3 --to 5", "Compare revisions 3 and 5"),
        ])

    static let configRollbackSyntax = CommandSyntax(
        operands: "[REVISION]", operandCount: 0...1,
        options: accessOptions + [partOption, ifRevision],
        summary: "Restores an earlier revision on the whole cluster.",
        details: """
            Without REVISION, it undoes the last change; run it again to undo the one before. The restored text becomes \
            a new revision, so a rollback can be undone too. It fails if someone applies another configuration at the \
            same time. Without --part, it restores the main file and all parts.
            """,
        examples: [
            ("gwnode config rollback", "Undo the last change"),
            ("gwnode config rollback 3", "Return to revision 3"),
        ])

    static let eventsSyntax = CommandSyntax(
        options: accessOptions + [
            formatOption, .flag("--follow", "Keep printing new events until ^C."), staleOption,
        ],
        summary: "Lists elections, failovers, health changes and more.",
        details: """
            The cluster keeps 256 events, and frequent kinds do not push out rare ones. The table folds repeats, such \
            as those of a flapping backend; JSON lists them all. Timestamps come from the node that reported the event.
            """,
        examples: [("gwnode events --follow", "Watch a failover as it happens")])

    static let topSyntax = CommandSyntax(
        options: accessOptions + [formatOption, .flag("--once", "Print once and exit, for scripts.")],
        summary: "Shows live request rates, errors and latencies.",
        details: """
            Problems, nodes, the reasons for refused and failed requests, and the busiest routes, upstreams, consumers \
            and backends, updated every second until ^C. Any node can report on all nodes. If standard output is not \
            a terminal, it prints once.
            """,
        examples: [
            ("gwnode top", "Watch the cluster's traffic"),
            ("gwnode top --once --format json", "Print one sample as JSON"),
        ])
}
