extension CommandName {
    static let proxySyntax = CommandSyntax(
        options: [
            .list(
                "--to", "HOST:PORT[,...]", "Forward to this server; repeat it for more. A port alone means 127.0.0.1."),
            .value("--listen", "[IP]:PORT", "Listen on this address. Default: :8080."),
            .flag("--tcp", "Forward TCP connections of any protocol instead of HTTP requests."),
            .value("--directory", "DIR", "Keep configuration files and data in DIR. Default: delete them at exit."),
            .flag("--print", "Print the equivalent configuration files and exit."),
        ],
        summary: "Runs a reverse proxy without a configuration file.",
        details: """
            Runs a single node with default settings until ^C. Requests are balanced across all servers. Each server is \
            health-checked every second, and failed requests are retried on another one. With --directory, \
            `gwnode run` can start the same node again later.
            """,
        examples: [
            ("gwnode proxy --listen :8080 --to 127.0.0.1:3000", "Forward http://localhost:8080 to port 3000"),
            ("gwnode proxy --to 3000 --to 3001", "Balance across two servers on this machine"),
            ("gwnode proxy --tcp --listen :6432 --to 5432", "Forward connections to a database"),
            ("gwnode proxy --to 3000 --directory gateway", "Keep the files, to edit them later"),
        ])
}
