import Admin
import Model
import Posix

/// The output of `gwnode status` on a terminal. It always has the failover and all nodes, and as much else as fits.
package struct StatusScreen {
    /// How many entries of each list are shown.
    private struct Selection {
        var problems: Int = 1
        /// The problems that come with their effect and command. The others get one line each.
        var explainedProblems: Int = 0
        var addresses: Int = 1
        var notes: Int = 0
        var backends: Int = 0
    }

    /// The command line above the output and the prompt below it stay visible.
    private static let reservedRows: Int = 2

    private let status: StatusDocument
    private let health: ClusterHealth
    private let addresses: [VirtualAddressRow]
    private let notes: [String]
    /// The backends that are down or not enabled.
    private let unusableBackends: [[TextTable.Cell]]
    private let totals: [String]
    private let rows: Int
    private let columns: Int

    package init(_ status: StatusDocument, rows: Int, columns: Int) {
        self.status = status
        self.rows = rows - Self.reservedRows
        self.columns = columns
        health = ClusterHealth(status)
        let allAddresses = VirtualAddressRow.rows(of: status, groupedAbove: 3)
        addresses = allAddresses.filter(\.isBad) + allAddresses.filter { row in !row.isBad }
        notes = Self.notes(of: status)
        unusableBackends = status.upstreams.flatMap(Self.unusableBackends)
        let certificates = status.certificates.map(ClusterStatusFormatter.certificateTotals)
        totals = [certificates, Self.backendTotals(status.upstreams)].compactMap(\.self)
    }

    package func text(coloured: Bool) -> String {
        lines(largestSelection(), coloured: coloured).map { line in line + "\n" }.joined()
    }

    /// Gives each list a few rows before any gets all that it wants, so that a long one does not displace the others.
    private func largestSelection() -> Selection {
        let problemCount = health.problems.count
        let steps: [(list: WritableKeyPath<Selection, Int>, limit: Int)] = [
            (\.explainedProblems, 1), (\.problems, 3), (\.notes, 1), (\.addresses, 3), (\.problems, problemCount),
            (\.explainedProblems, problemCount), (\.notes, notes.count), (\.addresses, addresses.count),
            (\.backends, unusableBackends.count),
        ]
        var selection = Selection()
        for (list, limit) in steps {
            while selection[keyPath: list] < limit {
                var larger = selection
                larger[keyPath: list] += 1
                guard height(of: larger) <= rows else { break }
                selection = larger
            }
        }
        return selection
    }

    /// A suggested command is one line however long it is, and the terminal wraps it.
    private func height(of selection: Selection) -> Int {
        lines(selection, coloured: false).reduce(0) { height, line in
            height + max((line.count + columns - 1) / columns, 1)
        }
    }

    private func lines(_ selection: Selection, coloured: Bool) -> [String] {
        var lines = problemLines(selection, coloured: coloured)
        lines += wrapped(ClusterStatusFormatter.headline(status))
        lines += ClusterStatusFormatter.failover(status, limit: columns)
        lines += ClusterStatusFormatter.takeover(status).flatMap(wrapped)
        lines += VirtualAddressRow.table(addresses.prefix(selection.addresses)).lines(
            coloured: coloured, limit: columns)
        lines += [""] + ClusterStatusFormatter.nodeTable(status).lines(coloured: coloured, limit: columns)
        lines += notes.prefix(selection.notes).flatMap(wrapped)
        lines += [""] + totals.flatMap(wrapped)
        var backends = TextTable(columns: [.left, .left, .left])
        for row in unusableBackends.prefix(selection.backends) { backends.add(row) }
        lines += backends.lines(coloured: coloured, limit: columns)
        let hint = wrapped(omissions(selection))
        lines += coloured ? hint.map(Terminal.Style.faint.applied) : hint
        if health.condition == .healthy { lines.append(ClusterStatusFormatter.conclusion(health, coloured: coloured)) }
        return lines
    }

    private func problemLines(_ selection: Selection, coloured: Bool) -> [String] {
        let shown = health.problems.prefix(selection.problems)
        if shown.isEmpty { return [] }
        let explained = Array(shown.prefix(selection.explainedProblems))
        var lines = ClusterProblemFormatter.lines(explained, coloured: coloured, width: columns)
        lines += ClusterProblemFormatter.table(shown.dropFirst(explained.count)).lines(
            coloured: coloured, limit: columns)
        lines += ClusterProblemFormatter.omission(
            of: health.problems.count - shown.count + (health.omittedProblems ?? 0))
        return lines + [""]
    }

    private func omissions(_ selection: Selection) -> String {
        let addressCount = addresses.dropFirst(selection.addresses).map(\.count).reduce(0, +)
        let noteCount = notes.count - selection.notes
        var omitted: [String] = []
        if addressCount > 0 { omitted.append(counted(addressCount, "more address", plural: "more addresses")) }
        if noteCount > 0 { omitted.append(counted(noteCount, "note")) }
        if !status.upstreams.isEmpty { omitted.append("each backend") }
        let list = omitted.isEmpty ? "" : omitted.joined(separator: ", ") + " and "
        return "--wide shows \(list)all details"
    }

    private func wrapped(_ text: String) -> [String] { ClusterStatusFormatter.wrapped(text, to: columns) }

    /// Returns what is unusual without being a problem, most urgent first.
    private static func notes(of status: StatusDocument) -> [String] {
        var notes = ForwardingFormatter.lines(status) + status.upstreams.compactMap(ClusterStatusFormatter.queue)
        notes += (status.differingFiles ?? []).map(\.summary)
        notes += ClusterStatusFormatter.upgrade(status)
        if let lease = status.longLease { notes.append("lease: \(lease.length), because \(lease.summary)") }
        return notes
    }

    private static func unusableBackends(of upstream: StatusDocument.Upstream) -> [[TextTable.Cell]] {
        upstream.backends.compactMap { backend in
            if backend.isUsable || backend.isDecliningStandby { return nil }
            let state: TextTable.Cell =
                backend.mode == BackendAdminMode.enabled.rawValue
                ? .init("down: \(backend.reason)", .bad) : .init("\(backend.mode), \(backend.activeRequests) active")
            return [.init("  \(upstream.name)"), .init(backend.address), state]
        }
    }

    private static func backendTotals(_ upstreams: [StatusDocument.Upstream]) -> String? {
        if upstreams.isEmpty { return nil }
        let byState = Dictionary(grouping: upstreams.flatMap(\.backends)) { backend -> String in
            guard backend.mode == BackendAdminMode.enabled.rawValue else { return backend.mode }
            return backend.healthy ? "up" : backend.isDecliningStandby ? "standby" : "down"
        }
        let states = ["up"] + byState.keys.filter { state in state != "up" }.sorted()
        let counts = states.map { state in "\(byState[state]?.count ?? 0) \(state)" }
        return "backends of \(counted(upstreams.count, "upstream")): \(counts.joined(separator: ", "))"
    }
}
