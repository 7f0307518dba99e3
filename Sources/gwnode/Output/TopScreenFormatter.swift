import Admin
import Posix

/// Formats one sample of live statistics for `gwnode top`.
package enum TopScreenFormatter {
    private typealias Cell = TextTable.Cell

    private struct Section {
        var headings: [String]
        /// The number of leading columns that hold text. The others hold numbers, except for a `note` at the end.
        var textColumns = 1
        var hasNote = false
        var rows: [[Cell]]
    }

    private static let standardColumns = 80
    private static let maxProblems = 3

    /// Renders the sample for a screen of `rows` by `columns`. Without `rows`, all rows of all tables are shown.
    package static func lines(
        _ live: LiveDocument, problems: [ProblemDocument] = [], coloured: Bool, rows: Int? = nil, columns: Int? = nil
    ) -> [String] {
        let width = columns ?? standardColumns
        var head = [Cell("gwnode top, \(live.at)", .faint)]
        head += problems.prefix(maxProblems).map {
            Cell("\($0.severity): \($0.what)", $0.severity == "warning" ? .plain : .bad)
        }
        if problems.count > maxProblems {
            head.append(Cell("\(counted(problems.count - maxProblems, "more problem")); see gwnode status", .faint))
        }
        if let cache = live.cache { head.append(Cell(summary(of: cache))) }
        var lines = head.map { coloured ? $0.style.applied(to: $0.text) : $0.text }
        let sections = [nodes, reasons, routes, upstreams, consumers, backends, limits].map { $0(live) }
            .filter { !$0.rows.isEmpty }
        for (section, count) in zip(sections, rowCounts(of: sections, within: rows.map { $0 - lines.count })) {
            if count > 0 { lines += [""] + table(section, rows: count).lines(coloured: coloured, limit: width) }
        }
        return lines.prefix(rows ?? lines.count).map { clipped($0, to: width) }
    }

    /// Shares the lines of the screen among the sections, one row at a time, so that a long table hides no other. The
    /// first section is served first.
    private static func rowCounts(of sections: [Section], within lines: Int?) -> [Int] {
        guard var remaining = lines else { return sections.map(\.rows.count) }
        var counts = sections.map { _ in 0 }
        for round in 0..<max(remaining, 0) {
            for (index, section) in sections.enumerated() where counts[index] == round && round < section.rows.count {
                let added = index == 0 ? max(1, min(section.rows.count, remaining - 2)) : 1
                let cost = added + (round == 0 ? 2 : 0)
                guard cost <= remaining else { continue }
                remaining -= cost
                counts[index] += added
            }
        }
        return counts
    }

    private static func table(_ section: Section, rows count: Int) -> TextTable {
        var headings = section.headings
        if count < section.rows.count { headings[0] += " (\(count) of \(section.rows.count))" }
        var table = TextTable(
            columns: headings.indices.map {
                $0 < section.textColumns || section.hasNote && $0 == headings.count - 1 ? .left : .right
            })
        table.add(headings.map { Cell($0, .faint) })
        for row in section.rows.prefix(count) { table.add(row) }
        return table
    }

    private static func nodes(_ live: LiveDocument) -> Section {
        func row(_ name: String, _ rates: LiveDocument.Rates, _ nodes: [LiveDocument.Node]) -> [Cell] {
            let (active, clients) = (nodes.map(\.activeRequests), nodes.map(\.clientConnections))
            let sent = nodes.map(\.sentBytesPerSecond).reduce(0, +)
            let rest = [
                milliseconds(rates.p50Milliseconds), milliseconds(rates.p99Milliseconds), "\(active.reduce(0, +))",
                "\(clients.reduce(0, +))", bytes(sent),
            ]
            return [Cell(name, .heading)] + cells(rates) + rest.map { Cell($0) }
        }
        let rows = live.nodes.map { node in
            node.known
                ? row(node.name, node.rates, [node])
                : [Cell(node.name, .bad), Cell("no data", .bad)] + [Cell](repeating: Cell(""), count: 7)
        }
        return Section(
            headings: ["NODE"] + rateHeadings + ["P50", "P99", "ACTIVE", "CLIENTS", "SENT/S"],
            rows: [row("all", live.total, live.nodes)] + rows)
    }

    private static func reasons(_ live: LiveDocument) -> Section {
        let rows = (live.reasons ?? []).map { reason -> [Cell] in
            let style: Terminal.Style = reason.kind == "failed" ? .bad : .plain
            return [Cell(reason.reason, style), Cell(reason.kind), number(reason.perSecond), Cell(reason.route ?? "-")]
        }
        return Section(
            headings: ["REASON", "KIND", "REQ/S", "MOSTLY ON ROUTE"], textColumns: 2, hasNote: true, rows: rows)
    }

    private static func routes(_ live: LiveDocument) -> Section {
        let rows = live.routes.map { route -> [Cell] in
            [Cell(route.name)] + cells(route.requestsPerSecond, route.clientErrorsPerSecond, route.errorsPerSecond)
                + [Cell(milliseconds(route.meanMilliseconds))]
        }
        return Section(headings: ["ROUTE"] + rateHeadings + ["MEAN"], rows: rows)
    }

    /// Lists the busiest upstreams first, each followed by its nodes if several send it requests.
    private static func upstreams(_ live: LiveDocument) -> Section {
        func row(_ name: String, _ rates: LiveDocument.Rates) -> [Cell] {
            let latencies = [rates.p50Milliseconds, rates.p90Milliseconds, rates.p99Milliseconds]
            return [Cell(name)] + cells(rates) + [number(rates.retriesPerSecond)]
                + latencies.map { Cell(milliseconds($0)) }
        }
        var nodeRows: [String: [[Cell]]] = [:]
        for node in live.nodes {
            for upstream in node.upstreams where upstream.rates.requestsPerSecond > 0 {
                nodeRows[upstream.name, default: []].append(row("  on \(node.name)", upstream.rates))
            }
        }
        let sorted = live.upstreams.sorted { $0.rates.requestsPerSecond > $1.rates.requestsPerSecond }
        let rows = sorted.flatMap { upstream -> [[Cell]] in
            let shares = nodeRows[upstream.name] ?? []
            return [row(upstream.name, upstream.rates)] + (shares.count > 1 ? shares : [])
        }
        return Section(headings: ["UPSTREAM"] + rateHeadings + ["RETRIES/S", "P50", "P90", "P99"], rows: rows)
    }

    private static func consumers(_ live: LiveDocument) -> Section {
        let rows = (live.consumers ?? []).map { consumer -> [Cell] in
            [Cell(consumer.name)]
                + cells(consumer.requestsPerSecond, consumer.clientErrorsPerSecond, consumer.errorsPerSecond)
                + [number(consumer.refusedPerSecond)]
        }
        return Section(headings: ["CONSUMER"] + rateHeadings + ["REFUSED/S"], rows: rows)
    }

    private static func backends(_ live: LiveDocument) -> Section {
        let rows = (live.backends ?? []).map { backend -> [Cell] in
            [
                Cell(backend.address), Cell(backend.upstream), number(backend.requestsPerSecond),
                number(backend.failuresPerSecond, isBad: true), Cell("\(backend.requests)"),
                Cell("\(backend.failures)"),
            ]
        }
        return Section(
            headings: ["BACKEND", "UPSTREAM", "REQ/S", "FAILED/S", "REQUESTS", "FAILED"], textColumns: 2, rows: rows)
    }

    private static func limits(_ live: LiveDocument) -> Section {
        let rows = live.limits.map { key -> [Cell] in
            [
                Cell(key.limit), Cell(key.subject), number(Double(key.requestsPerMinute)),
                number(Double(key.refusedPerMinute), isBad: true),
            ]
        }
        return Section(headings: ["LIMIT", "CLIENT", "REQ/MIN", "REFUSED/MIN"], textColumns: 2, rows: rows)
    }

    private static func summary(of cache: LiveDocument.Cache) -> String {
        "cache: \(formatNumber(cache.hitsPerSecond)) hits/s, \(formatNumber(cache.missesPerSecond)) misses/s, "
            + "\(counted(cache.responses, "response")), \(bytes(Double(cache.bytes))) of "
            + bytes(Double(cache.capacityBytes))
    }

    private static let rateHeadings = ["REQ/S", "4XX/S", "5XX/S"]

    private static func cells(_ rates: LiveDocument.Rates) -> [Cell] {
        cells(rates.requestsPerSecond, rates.clientErrorsPerSecond, rates.errorsPerSecond)
    }

    private static func cells(_ requests: Double, _ clientErrors: Double?, _ errors: Double) -> [Cell] {
        [number(requests), number(clientErrors ?? 0), number(errors, isBad: true)]
    }

    private static func number(_ value: Double, isBad: Bool = false) -> Cell {
        Cell(formatNumber(value), isBad && value > 0 ? .bad : .plain)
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
