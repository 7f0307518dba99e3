extension CommandName {
    static let addressHoldSyntax = CommandSyntax(
        options: accessOptions,
        summary: "Lets one node serve without a quorum.",
        details: """
            The node takes each address if it reaches its router and no other machine answers for it. It serves the \
            configuration that it has, and refuses changes. Needs the provider netlink.

            This ends by itself when a majority returns, or when the node restarts. If the other nodes still run in a \
            part of the network that this one cannot hear, an address has two holders until the network is repaired.
            """,
        examples: [("gwnode address hold --config /etc/gwnode/node.json5", "On the last node that runs")])

    static let addressReleaseSyntax = CommandSyntax(
        options: accessOptions,
        summary: "Ends serving without a quorum.",
        details: """
            This undoes `gwnode address hold`, and also overrides withoutQuorum: "hold". It lasts until a majority \
            returns or the node restarts.
            """,
        examples: [("gwnode address release --config /etc/gwnode/node.json5", "On the node that holds them alone")])
}
