import Admin
import Model
import Posix

/// Formats the cluster's problems for the output of `gwnode status`.
package enum ClusterProblemFormatter {
    private static let indent = "  "

    /// Formats each problem as its description, its effect and start time, and a suggested command.
    static func lines(_ problems: [ProblemDocument], coloured: Bool, width: Int) -> [String] {
        problems.flatMap { problem -> [String] in
            let isSevere = problem.severity != ClusterProblem.Severity.warning.name
            let summary = HelpText.wrappedLines(
                of: printable("\(problem.severity): \(problem.what)"), width: width - indent.count)
            let summaryLines = summary.enumerated().map { index, line -> String in
                let text = index == 0 ? line : indent + line
                return coloured && isSevere ? Terminal.Style.bad.applied(to: text) : text
            }
            let effectLines = HelpText.wrappedLines(
                of: printable("\(problem.effect); since \(formatTime(problem.since))"), width: width - indent.count)
            // The suggested shell command is never word-wrapped, so that it can be copied and pasted.
            let command = problem.command.map { ["$ \(printable($0))"] } ?? []
            return summaryLines + (effectLines + command).map { indent + $0 }
        }
    }

    /// Reformats an RFC 3339 timestamp as `2026-12-20 10:03:11 UTC`.
    private static func formatTime(_ text: String) -> String {
        let parts = text.split(separator: "T")
        guard parts.count == 2, text.hasSuffix("Z") else { return text }
        return "\(parts[0]) \(parts[1].prefix { $0 != "." && $0 != "Z" }) UTC"
    }
}
