extension CommandName {
    private static let ifRevision = OptionSyntax.value(
        "--if-revision", "N", "Fail unless revision N is still in force.")
    private static let weight = OptionSyntax.value("--weight", "N", "The backend's weight, 1 to 1000. Default: 1.")
    static let editDetails = """
        Edits only this entry of the gateway file in force, preserving comments and formatting. The change creates a \
        new revision, which `gwnode config rollback` can revert.
        """

    static let backendAddSyntax = CommandSyntax(
        operands: "UPSTREAM ADDRESS", operandCount: 2...2, options: accessOptions + [weight, ifRevision],
        summary: "Adds a backend to an upstream.",
        details: editDetails,
        examples: [
            ("gwnode backend add app 10.0.0.9:8080 --weight 3", "Add a backend with weight 3"),
            ("gwnode backend add app unix:/run/app/green.sock", "Add a Unix socket on each node"),
        ])

    static let backendWeightSyntax = CommandSyntax(
        operands: "UPSTREAM ADDRESS N", operandCount: 3...3, options: accessOptions + [ifRevision],
        summary: "Changes a backend's weight.",
        details: editDetails,
        examples: [("gwnode backend weight app 10.0.0.9:8080 5", "Set the weight to 5")])

    static let backendRegisterSyntax = CommandSyntax(
        operands: "UPSTREAM NAME ADDRESS", operandCount: 3...3,
        options: accessOptions + [
            .value(
                "--ttl", "SECONDS",
                "Time until the registration expires, 5 to 3600 seconds, as in 90 or 2m. Default: 30."), weight,
        ],
        summary: "Registers a backend with a TTL, or renews it.",
        details: """
            Use this for short-lived backends. The gateway file does not change. A backend that does not renew its \
            registration within the TTL is removed. NAME identifies the backend within the upstream.
            """,
        examples: [
            ("gwnode backend register app web-7 10.0.0.9:8080 --ttl 30", "Run this every 10 seconds to stay registered")
        ])

    static let backendDeregisterSyntax = CommandSyntax(
        operands: "UPSTREAM NAME", operandCount: 2...2, options: accessOptions,
        summary: "Removes a registered backend.",
        details: "Run it before the backend stops, so that no request reaches a closed port.",
        examples: [("gwnode backend deregister app web-7", "Remove web-7 now instead of when its TTL expires")])

    static let backendSelectSyntax = CommandSyntax(
        operands: "UPSTREAM ADDRESS", operandCount: 2...2, options: accessOptions,
        summary: "Switches a failover upstream to a backend.",
        details: "The backend must be healthy and enabled, and stays selected for as long as it is. Connections to the "
            + "previous backend are closed, as the upstream's closeConnectionsAfter says.",
        examples: [("gwnode backend select db 10.0.0.21:5432", "Return to a backend that has been repaired")])

    static let backendRemoveSyntax = CommandSyntax(
        operands: "UPSTREAM ADDRESS", operandCount: 2...2, options: accessOptions + [ifRevision, yesOption],
        summary: "Removes a backend from an upstream.",
        details: "Drain the backend first to let in-flight requests finish. \(editDetails)",
        examples: [("gwnode backend remove app 10.0.0.9:8080", "Remove a drained backend")])
}
