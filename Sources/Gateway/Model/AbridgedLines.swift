/// Returns the first `limit` lines, and one that counts the others.
///
/// - Parameter rest: Names the omitted lines after the words "and 7 more".
package func abridged(_ lines: [String], to limit: Int, rest: String) -> [String] {
    // A count in place of a single line would save nothing.
    guard lines.count > limit + 1 else { return lines }
    return lines.prefix(limit) + ["and \(lines.count - limit) more \(rest)"]
}

/// Returns as many of the warnings about a configuration as a command prints.
package func abridged(warnings: [String]) -> [String] { abridged(warnings, to: 100, rest: "warnings") }
