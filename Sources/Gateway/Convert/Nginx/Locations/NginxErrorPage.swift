/// A line with `error_page`.
struct NginxErrorPage {
    let line: Directive
    let statuses: [Int]
    /// The word that changes the status, such as `=200`, or `=` for the status of the target.
    let newStatus: String?
    /// A path, a named location or a URL.
    let target: String

    static func all(in scope: NginxScope) -> [NginxErrorPage] {
        scope.all(["error_page"]).map { line in
            NginxErrorPage(
                line: line, statuses: line.arguments.dropLast().compactMap { Int($0) },
                newStatus: line.arguments.first { $0.hasPrefix("=") }, target: line.arguments.last ?? "")
        }
    }

    var isInternal: Bool { target.hasPrefix("/") || target.hasPrefix("@") }

    /// Whether it serves ordinary responses for paths without a file.
    var isFallback: Bool { statuses.contains(404) && isInternal && (newStatus == "=" || newStatus == "=200") }
}
