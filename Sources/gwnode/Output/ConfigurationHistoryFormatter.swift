import Admin
import Posix

package enum ConfigurationHistoryFormatter {
    package static func table(_ history: HistoryDocument) -> TextTable {
        var table = TextTable(columns: [.right, .left, .right, .left])
        table.add(["REVISION", "APPLIED", "BYTES", "BY"].map { .init($0, .heading) })
        for entry in history.revisions {
            let author = entry.message.map { "\(entry.author): \($0)" } ?? entry.author
            let label = entry.inForce ? "\(author) (in force)" : author
            table.add([.init("\(entry.revision)"), .init(entry.at), .init("\(entry.bytes)"), .init(label)])
        }
        return table
    }
}

package enum DiffFormatter {
    /// Returns the diff unchanged if standard output is not a terminal, so that `patch` can read it. For a terminal,
    /// escapes control characters and adds colors.
    package static func text(_ diff: String) -> String {
        guard Terminal.isInteractive else { return diff }
        return diff.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            let escaped = line.split(separator: "\t", omittingEmptySubsequences: false)
                .map { printable(String($0)) }.joined(separator: "    ")
            guard Terminal.isColoured else { return escaped }
            switch line.first {
            case "+": return Terminal.Style.good.applied(to: escaped)
            case "-": return Terminal.Style.bad.applied(to: escaped)
            case "@": return Terminal.Style.heading.applied(to: escaped)
            case _: return escaped
            }
        }.joined(separator: "\n")
    }
}
