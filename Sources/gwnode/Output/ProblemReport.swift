import Gateway
import Posix

/// Formats the cluster's problems for the output of `gwnode status`.
package enum ProblemReport {
    private static let indent = "  "

    /// Formats each problem as its description, its effect and start time, and a suggested command.
    static func lines(_ problems: [ProblemDocument], coloured: Bool, limit: Int) -> [String] {
        problems.flatMap { problem -> [String] in
            let isSevere = problem.severity != Problem.Severity.warning.word
            let what = HelpText.lines(
                of: printable("\(problem.severity): \(problem.what)"), width: limit - indent.count)
            let first = what.enumerated().map { index, line -> String in
                let text = index == 0 ? line : indent + line
                return coloured && isSevere ? Terminal.Style.bad.applied(to: text) : text
            }
            let rest = HelpText.lines(
                of: printable("\(problem.effect); since \(time(problem.since))"), width: limit - indent.count)
            // The command is never wrapped, so that it can be copied and pasted.
            let command = problem.command.map { ["$ \(printable($0))"] } ?? []
            return first + (rest + command).map { indent + $0 }
        }
    }

    /// Reformats an RFC 3339 timestamp as `2026-12-20 10:03:11 UTC`.
    private static func time(_ text: String) -> String {
        let parts = text.split(separator: "T")
        guard parts.count == 2, text.hasSuffix("Z") else { return text }
        return "\(parts[0]) \(parts[1].prefix { $0 != "." && $0 != "Z" }) UTC"
    }
}
