/// Maps commands and options that users know from other tools to their gwnode equivalents.
enum CommandSuggestions {
    /// Returns a hint for a command known from other tools, or nil if the caller should fall back to a spelling
    /// suggestion.
    static func hint(for command: String) -> String? {
        switch command {
        case "reload":
            "use `gwnode config apply FILE` for a gateway file or `gwnode upgrade` for a node file; certificates reload "
                + "automatically"
        case "start", "serve", "server": "use `gwnode run --config FILE`"
        case "reverse-proxy", "forward": "use `gwnode proxy --to HOST:PORT`"
        case "stop", "quit", "shutdown": "use `systemctl stop gwnode`, or send the process SIGTERM"
        case "restart": "use `gwnode upgrade`, which keeps connections open"
        case "test", "check", "lint", "-t": "use `gwnode validate FILE...`"
        case "apply": "use `gwnode config apply FILE`"
        case "diff", "history", "rollback", "show": "use `gwnode config \(command)`"
        case "get", "put", "set", "list", "ls", "delete": "use `gwnode keys` for the key-value store; see `gwnode help`"
        case "leave": "use `gwnode members remove NODE`"
        case "health", "ping", "nodes", "cluster", "info": "use `gwnode status`"
        case "logs", "log": "use `gwnode events` or `gwnode requests`, or read the node's log on standard error"
        case "backup": "use `gwnode snapshot save FILE`"
        case "restore": "use `gwnode snapshot restore FILE`"
        case _: nil
        }
    }

    /// Translates `--json`, `-o` and `--output` to `--format`. Returns nil for other options, and if the command has no
    /// `--format`.
    static func resolveAlias(_ name: String, _ value: String?, for syntax: CommandSyntax) -> (
        name: String, value: String?
    )? {
        guard syntax.options.contains(where: { $0.name == "--format" }) else { return nil }
        switch name {
        case "--json" where value == nil: return ("--format", "json")
        case "-o", "--output": return ("--format", value)
        case _: return nil
        }
    }
}
