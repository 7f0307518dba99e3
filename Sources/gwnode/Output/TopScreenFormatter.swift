import Admin
import Posix

/// Formats one sample of live statistics for `gwnode top`.
package enum TopScreenFormatter {
    /// Renders the sample, clipped to a screen of `rows` by `columns`. Nil means no limit.
    package static func lines(
        _ live: LiveDocument, coloured: Bool, rows: Int? = nil, columns: Int? = nil
    ) -> [String] {
        var table = TextTable(columns: [.left] + [Alignment](repeating: .right, count: 9))
        table.add(
            ["", "REQUESTS/S", "ERRORS/S", "RETRIES/S", "P50", "P90", "P99", "ACTIVE", "CLIENTS", "SENT/S"].map {
                TextTable.Cell($0, .faint)
            })
        let sums = (
            active: live.nodes.reduce(0) { $0 + $1.activeRequests },
            clients: live.nodes.reduce(0) { $0 + $1.clientConnections },
            sent: live.nodes.reduce(0) { $0 + $1.sentBytesPerSecond }
        )
        table.add(
            row("all", .heading, live.total) + [
                .init("\(sums.active)"), .init("\(sums.clients)"), .init(bytes(sums.sent)),
            ])
        for upstream in live.upstreams { table.add(row("  \(upstream.name)", .plain, upstream.rates) + emptyCells) }
        for node in live.nodes {
            guard node.known else {
                table.add(
                    [.init(node.name, .bad), .init("no data", .bad)]
                        + [TextTable.Cell](repeating: .init(""), count: 8))
                continue
            }
            table.add(
                row(node.name, .heading, node.rates) + [
                    .init("\(node.activeRequests)"), .init("\(node.clientConnections)"),
                    .init(bytes(node.sentBytesPerSecond)),
                ])
            for upstream in node.upstreams where upstream.rates.requestsPerSecond > 0 {
                table.add(row("  \(upstream.name)", .plain, upstream.rates) + emptyCells)
            }
        }
        let title = TextTable.Cell("gwnode top, \(live.at)", .faint)
        var lines = [coloured ? title.style.applied(to: title.text) : title.text] + table.lines(coloured: coloured)
        if let routes = live.routes, !routes.isEmpty { lines += [""] + routeTable(routes).lines(coloured: coloured) }
        return lines.prefix(rows ?? lines.count).map { line in columns.map { clipped(line, to: $0) } ?? line }
    }

    private typealias Alignment = TextTable.Alignment
    private static let emptyCells = [TextTable.Cell](repeating: .init(""), count: 3)

    private static func routeTable(_ routes: [LiveDocument.Route]) -> TextTable {
        var table = TextTable(columns: [.left, .right, .right, .right])
        table.add(["ROUTE", "REQUESTS/S", "ERRORS/S", "MEAN"].map { TextTable.Cell($0, .faint) })
        for route in routes {
            table.add([
                .init(printable(route.name)), .init(formatNumber(route.requestsPerSecond)),
                .init(formatNumber(route.errorsPerSecond), route.errorsPerSecond > 0 ? .bad : .plain),
                .init(milliseconds(route.meanMilliseconds)),
            ])
        }
        return table
    }

    private static func row(
        _ name: String, _ style: Terminal.Style, _ rates: LiveDocument.Rates
    ) -> [TextTable.Cell] {
        [
            .init(name, style), .init(formatNumber(rates.requestsPerSecond)),
            .init(formatNumber(rates.errorsPerSecond), rates.errorsPerSecond > 0 ? .bad : .plain),
            .init(formatNumber(rates.retriesPerSecond)), .init(milliseconds(rates.p50Milliseconds)),
            .init(milliseconds(rates.p90Milliseconds)), .init(milliseconds(rates.p99Milliseconds)),
        ]
    }

    /// Formats a number with two decimals below 10, one decimal below 100, and none from 100 on.
    private static func formatNumber(_ value: Double) -> String {
        if value >= 100 || value == value.rounded() { return String(Int64(value.rounded())) }
        let scale: Double = value >= 10 ? 10 : 100
        return "\((value * scale).rounded() / scale)"
    }

    private static func milliseconds(_ value: Double?) -> String {
        guard let value else { return "-" }
        return value < 1000 ? "\(formatNumber(value))ms" : "\(formatNumber(value / 1000))s"
    }

    private static func bytes(_ value: Double) -> String {
        var (value, unit) = (value, 0)
        while value >= 1000, unit < 4 {
            value /= 1000
            unit += 1
        }
        return formatNumber(value) + ["B", "kB", "MB", "GB", "TB"][unit]
    }

    /// Truncates a line to `columns` visible characters. Color escape sequences take no space and are always kept.
    private static func clipped(_ line: String, to columns: Int) -> String {
        var (result, remaining, isEscape) = ("", columns, false)
        for character in line {
            if character == "\u{1b}" { isEscape = true }
            if isEscape || remaining > 0 { result.append(character) }
            if !isEscape { remaining -= 1 }
            if character == "m" { isEscape = false }
        }
        return result
    }
}
