import Model

/// Generates the Markdown reference for the node file and the gateway file from their schemas.
package enum ConfigurationReference {
    package static var markdown: String {
        let node = ConfigurationReferenceTables(NodeConfiguration.schema.shape)
        let gateway = ConfigurationReferenceTables(GatewayConfiguration.schema.shape)
        return """
            # Configuration reference

            The [node file](#node-file) describes one machine and stays there. The [gateway file](#gateway-file) describes
            what the cluster serves; `gwnode config apply` replicates it to all nodes. `gwnode validate FILE...` checks
            both and prints every problem.

            Both files are JSON5: comments, trailing commas and unquoted keys are allowed. Unknown keys are errors.
            `"${NAME}"` stands for an [environment variable](installation.md#environment-variables).

            - A **duration** is a whole number with the unit `ms`, `s`, `m` or `h`, such as `"250ms"` or `"5m"`.
            - A **size** is a number of bytes, or a whole number with the unit `B`, `KB`, `MB`, `GB`, `KiB`, `MiB` or
              `GiB`, such as `"64MB"`.
            - A **name** has 1 to 64 letters, digits, `-`, `_` or `.`, and begins with a letter or digit.
            - A **file path** has 1 to 1024 bytes.

            In headings, `[]` stands for each element of an array and `*` for each value of an object. A heading with a
            condition, such as a certain `type`, lists additional keys that apply only under that condition.

            `gwnode reference` prints this page. [routes.md](routes.md) explains what routes can do.

            A complete gateway file:

            ```json5
            \(example)
            ```

            ## Node file

            \(node.markdown)
            ## Gateway file

            \(gateway.markdown)
            """
    }
}
