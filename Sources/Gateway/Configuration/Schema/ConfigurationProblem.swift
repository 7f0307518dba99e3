/// An error in a configuration file, with its position and a hint for fixing it.
package struct ConfigurationProblem: Equatable, Sendable, CustomStringConvertible {
    /// The file name as the user gave it.
    package var file: String
    /// The 1-based line number.
    package var line: Int
    /// The 1-based column, counted in characters.
    package var column: Int
    /// The key path of the invalid value, such as `upstreams[0].backends[2].weight`. It is `syntax` for a parse error
    /// and `file` for a problem with the whole file.
    package var path: String
    package var message: String
    /// Describes a valid value or tells the user how to fix the problem.
    package var hint: String
    /// Whether this warning is about a route whose access rules exclude each other.
    package var isLockOut: Bool = false

    static func isBefore(_ one: ConfigurationProblem, _ other: ConfigurationProblem) -> Bool {
        (one.line, one.column) < (other.line, other.column)
    }

    package var description: String { "\(file):\(line):\(column): \(path): \(message); \(hint)" }

    /// The description for a list that already names the file.
    package var descriptionWithinFile: String { "line \(line): \(path): \(message); \(hint)" }
}

/// All problems in a configuration file, in file order. The list is never empty.
package struct ConfigurationProblems: Error, Sendable, CustomStringConvertible {
    package var problems: [ConfigurationProblem]

    package init(problems: [ConfigurationProblem]) { self.problems = problems }

    package var description: String { problems.map(\.description).joined(separator: "\n") }
}
