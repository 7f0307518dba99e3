import Admin
import Posix

package enum ConfigurationHistoryFormatter {
    package static func table(_ history: HistoryDocument) -> TextTable {
        let namesFiles = history.revisions.contains { $0.files != nil }
        var table = TextTable(columns: [.right, .left, .right] + (namesFiles ? [.left] : []) + [.left])
        table.add(
            (["REVISION", "APPLIED", "BYTES"] + (namesFiles ? ["FILES"] : []) + ["BY"]).map { .init($0, .heading) })
        for entry in history.revisions {
            let author = entry.message.map { "\(entry.author): \($0)" } ?? entry.author
            let note = entry.removed == true ? " (removed)" : entry.inForce ? " (in force)" : ""
            let files = entry.files.map {
                [$0.prefix(3).joined(separator: ",") + ($0.count > 3 ? ",+\($0.count - 3)" : "")]
            }
            let cells: [String] = ["\(entry.revision)", entry.at, "\(entry.bytes)"] + (files ?? []) + [author + note]
            table.add(cells.map { .init($0) })
        }
        return table
    }

    static func table(_ parts: PartsDocument) -> TextTable {
        var table = TextTable(columns: [.left, .right, .left, .right, .left])
        table.add(["PART", "REVISION", "APPLIED", "BYTES", "BY"].map { .init($0, .heading) })
        for part in parts.parts {
            table.add([part.name, "\(part.revision)", part.at, "\(part.bytes)", part.author].map { .init($0) })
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
