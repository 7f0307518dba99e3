import Admin
import Model
import Posix

/// Formats the cluster's problems for the output of `gwnode status`.
package enum ClusterProblemFormatter {
    private static let indent = "  "

    /// Formats each problem as its description, its effect and start time, and a suggested command.
    static func lines(_ problems: [ProblemDocument], coloured: Bool, width: Int) -> [String] {
        problems.flatMap { problem -> [String] in
            let heading = heading(of: problem)
            let summary = HelpText.wrappedLines(
                of: heading.text, width: width - indent.count)
            let summaryLines = summary.enumerated().map { index, line -> String in
                let text = index == 0 ? line : indent + line
                return coloured ? heading.style.applied(to: text) : text
            }
            let effectLines = HelpText.wrappedLines(
                of: printable("\(problem.effect); since \(formatTime(problem.since))"), width: width - indent.count)
            // The suggested shell command is never word-wrapped, so that it can be copied and pasted.
            let command = problem.command.map { ["$ \(printable($0))"] } ?? []
            return summaryLines + (effectLines + command).map { indent + $0 }
        }
    }

    /// Returns a table with only the description of each problem.
    static func table(_ problems: some Sequence<ProblemDocument>) -> TextTable {
        var table = TextTable(columns: [.left])
        for problem in problems { table.add([heading(of: problem)]) }
        return table
    }

    static func omission(of count: Int) -> [String] { count > 0 ? ["and \(counted(count, "more problem"))"] : [] }

    private static func heading(of problem: ProblemDocument) -> TextTable.Cell {
        let isSevere = problem.severity != ClusterProblem.Severity.warning.name
        return .init("\(problem.severity): \(problem.what)", isSevere ? .bad : .plain)
    }

    /// Reformats an RFC 3339 timestamp as `2026-12-20 10:03:11 UTC`.
    private static func formatTime(_ text: String) -> String {
        let parts = text.split(separator: "T")
        guard parts.count == 2, text.hasSuffix("Z") else { return text }
        return "\(parts[0]) \(parts[1].prefix { $0 != "." && $0 != "Z" }) UTC"
    }
}
