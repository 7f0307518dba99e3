extension CommandName {
    static let cachePurgeSyntax = CommandSyntax(
        operands: "[PATH]", operandCount: 0...1,
        options: accessOptions + [
            .value("--tag", "TAG", "Purge the responses with this tag in Cache-Tag or Surrogate-Key."),
            .flag("--all", "Purge everything."),
        ],
        summary: "Removes responses from the caches of all nodes.",
        details: """
            PATH is a path such as /images, or a URL such as https://example.org/images. All paths below it and all \
            query strings are purged too.
            """,
        examples: [
            ("gwnode cache purge /images", "Purge everything below /images, on all hosts"),
            ("gwnode cache purge --tag news", "Purge all responses tagged news"),
        ])
}
