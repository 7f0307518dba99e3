extension CommandName {
    static let cachePurgeSyntax = CommandSyntax(
        operands: "[PATH]", operandCount: 0...1,
        options: accessOptions + [
            .flag("--exact", "Purge only this path and query, and nothing below it."),
            .value("--tag", "TAG", "Purge the responses with this tag in Cache-Tag or Surrogate-Key."),
            .flag("--all", "Purge everything."),
        ],
        summary: "Removes responses from the caches of all nodes.",
        details: """
            PATH is a path such as /images, or a URL such as https://example.org/images. All paths below it and all \
            query strings are purged too, unless PATH has a query or --exact is given.
            """,
        examples: [
            ("gwnode cache purge /images", "Purge everything below /images, on all hosts"),
            ("gwnode cache purge --exact https://example.org/", "Purge only the home page"),
            ("gwnode cache purge --tag news", "Purge all responses tagged news"),
        ])
}
