extension CommandName {
    private static let directoryOption = OptionSyntax.value(
        "--directory", "DIR", "Directory for ca.crt and ca.key. Default: the current directory.")

    static let certificatesInitSyntax = CommandSyntax(
        options: [
            directoryOption,
            .value("--days", "N", "Validity of the CA certificate, 1 to 7300 days. Default: 3650."),
        ],
        summary: "Creates the cluster's certificate authority (CA).",
        details: """
            Writes ca.crt and ca.key. Copy ca.crt to every node. Keep ca.key secret and off the nodes: it signs \
            certificates. Existing files are never overwritten.
            """,
        examples: [("gwnode certificates init --directory secrets", "Create the CA in the directory secrets")])

    static let certificatesIssueSyntax = CommandSyntax(
        operands: "NODEFILE", operandCount: 1...1,
        options: [
            directoryOption,
            .value("--node", "N", "Issue a certificate only for the peer with this id. Default: all peers."),
            .value("--operator", "NAME", "Issue a client certificate for the admin API instead (see adminTls)."),
            .value("--days", "N", "Validity, 1 to 3650 days. Default: 825."),
            .flag("--renew", "Replace existing certificates and keys."),
        ],
        summary: "Issues certificates for the nodes or for an operator.",
        details: """
            Writes node-N.crt and node-N.key for each peer in the node file, or operator-NAME.crt and operator-NAME.key. \
            Running nodes load renewed files within a second, without a restart.
            """,
        examples: [
            ("gwnode certificates issue gw1.json5 --directory secrets", "Issue certificates for all nodes"),
            ("gwnode certificates issue gw1.json5 --node 2 --renew", "Renew the certificate of node 2"),
            (
                "gwnode certificates issue gw1.json5 --operator anna",
                "Issue a client certificate to use with --ca, --certificate and --key"
            ),
        ])
}
