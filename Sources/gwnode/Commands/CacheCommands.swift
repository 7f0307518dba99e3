import Admin
import Model
import Node
import Posix

struct CachePurgeCommand: Command {
    static let syntax = CommandSyntax(
        name: "cache purge", section: .configure, operands: "[PATH]", operandCount: 0...1,
        options: OptionSyntax.access + [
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

    private let access: AdminClientOptions
    private let document: CachePurgeDocument
    private let scope: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        access = try AdminClientOptions(arguments)
        document = CachePurgeDocument(
            path: arguments.operands.first, exact: arguments.has("--exact") ? true : nil, tag: arguments.value("--tag"),
            all: arguments.has("--all") ? true : nil)
        do { scope = try document.purge().description } catch { throw UsageError("\(error.message); \(error.hint)") }
    }

    func run() throws(CommandError) {
        try access.makeClient().send(.post("/v1/cache/purge", json: document))
        Terminal.write(printable("purged \(scope) from the caches of all nodes") + "\n")
    }
}
