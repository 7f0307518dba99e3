import Posix

/// Rows of text in aligned columns.
package struct TextTable: Sendable {
    package enum Alignment: Sendable {
        case left
        case right
    }

    package struct Cell: Sendable {
        package var text: String
        package var style: Terminal.Style

        /// Creates a cell. Control characters are escaped, so that the text cannot inject terminal escape sequences.
        package init(_ text: String, _ style: Terminal.Style = .plain) {
            self.text = printable(text)
            self.style = style
        }
    }

    private static let gap = "  "

    private let columns: [Alignment]
    private var rows: [[Cell]] = []

    package init(columns: [Alignment]) { self.columns = columns }

    /// Creates a table of unstyled rows. `rightAligned` holds the indices of the columns with numbers.
    init(_ headings: [String], _ rows: [[String]], rightAligned: Set<Int> = []) {
        columns = headings.indices.map { rightAligned.contains($0) ? .right : .left }
        add(headings.map { Cell($0, .heading) })
        for row in rows { add(row.map { Cell($0) }) }
    }

    /// The table as it is written to standard output.
    var text: String { lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined() }

    /// Appends a row, which must have one cell for each column.
    package mutating func add(_ row: [Cell]) {
        precondition(row.count == columns.count, "a row of \(row.count) cells in a table of \(columns.count) columns")
        rows.append(row)
    }

    /// Renders the table. The widest columns are truncated until each line fits into `limit` characters.
    package func lines(coloured: Bool, limit: Int = .max) -> [String] {
        let widths = widths(within: limit)
        return rows.map { row in
            var line = ""
            for (column, cell) in row.enumerated() {
                let truncated = Self.truncate(cell.text, to: widths[column])
                let padding = String(repeating: " ", count: widths[column] - truncated.count)
                let text = coloured ? cell.style.applied(to: truncated) : truncated
                let isLast = column == row.count - 1
                switch columns[column] {
                case .left: line += text + (isLast ? "" : padding)
                case .right: line += padding + text
                }
                if !isLast { line += Self.gap }
            }
            return line
        }
    }

    private func widths(within limit: Int) -> [Int] {
        var widths = columns.indices.map { column in rows.map { $0[column].text.count }.max() ?? 0 }
        var excess = widths.reduce(Self.gap.count * (columns.count - 1), +) - limit
        while excess > 0, let widest = widths.indices.max(by: { widths[$0] < widths[$1] }), widths[widest] > 1 {
            widths[widest] -= 1
            excess -= 1
        }
        return widths
    }

    private static func truncate(_ text: String, to width: Int) -> String {
        guard text.count > width else { return text }
        let kept = max(0, width - 1)
        // The paths of Unix sockets differ at their end.
        return text.hasPrefix("unix:/") ? "…" + text.suffix(kept) : text.prefix(kept) + "…"
    }
}
