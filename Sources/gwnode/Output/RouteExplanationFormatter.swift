import Model
import Posix

/// Formats the output of `gwnode explain` for the terminal.
package enum RouteExplanationFormatter {
    package static func text(_ document: ExplanationDocument) -> String {
        var table = TextTable(columns: [.left, .left])
        for step in document.steps {
            table.add([TextTable.Cell(step.step), TextTable.Cell(printable(step.decision))])
        }
        var lines = table.lines(coloured: false)
        if let status = document.status { lines.append("The client gets \(status) from the gateway.") }
        if let head = document.head { lines += ["", "The backend gets:"] + head.map { "  \(printable($0))" } }
        return lines.map { $0 + "\n" }.joined()
    }
}
