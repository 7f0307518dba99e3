import Posix

/// Formats the measurements of a failover drill for the terminal.
package struct FailoverDrillFormatter: Sendable {
    package private(set) var rounds: [FailoverDrillRoundResult] = []
    private let showsSurvival: Bool

    package init(showsSurvival: Bool = true) { self.showsSurvival = showsSurvival }

    /// Adds the measurements of one successful failover to the drill's summary.
    package mutating func add(_ round: FailoverDrillRoundResult) { rounds.append(round) }

    private static let headings = ["DETECTION", "ELECTION", "ADDRESS", "FIRST ANSWER", "LOST"]

    /// The header of the failover drill's results table. Each measured failover is printed as a row below it.
    package var heading: String { row("ROUND", Self.headings, survived: "SURVIVED") + "  LEADER" }
    private static let columnWidth = 14

    /// Returns the rows of one round: one for the cluster and the first listener, and one for each further listener.
    package func lines(_ number: Int, _ round: FailoverDrillRoundResult, leaders: String) -> [String] {
        let first = row("\(number)", Self.cells(round), survived: survivedCell(round.listeners.first)) + "  \(leaders)"
        let others = round.listeners.dropFirst().map { listener in
            let cells = ["", "", "", listener.firstResponse.map(Self.milliseconds) ?? "-", "\(listener.lost)"]
            return row(" \(listener.protocolName)", cells, survived: survivedCell(listener))
        }
        return [first] + others
    }

    private func row(_ label: String, _ cells: [String], survived: String) -> String {
        let row = label.padded(to: 6) + cells.map { $0.leftPadded(to: Self.columnWidth) }.joined()
        return showsSurvival ? row + survived.leftPadded(to: 10) : row
    }

    private func survivedCell(_ listener: DrillListenerResult?) -> String {
        guard let connections = listener?.openConnections, connections.total > 0 else { return "-" }
        return "\(connections.survived)/\(connections.total)"
    }

    /// The closing summary of a failover drill: minimum, median and maximum of each measurement, and a histogram of the
    /// times until clients were served again.
    package var summary: [String] {
        let count = counted(rounds.count, "round")
        let lost = rounds.reduce(0) { $0 + $1.lost }
        guard !rounds.isEmpty else { return ["no round succeeded"] }
        var lines = ["", "\(count), \(counted(lost, "request")) lost"]
        for (name, statistic) in [
            ("minimum", \DrillDurationSummary.minimum), ("median", \.median), ("maximum", \.maximum),
        ] {
            let cells = measurements.map { times in
                DrillDurationSummary(times).map { Self.milliseconds($0[keyPath: statistic]) }
            }
            lines.append(
                name.padded(to: 8) + cells.map { ($0 ?? "-").leftPadded(to: Self.columnWidth) }.joined().dropFirst(2))
        }
        let histogram = DrillHistogram(rounds.compactMap(\.firstResponse))
        let listeners = rounds[0].listeners.flatMap(summary(of:))
        return lines + ["", "first answer, ms"] + histogram.lines + listeners
    }

    /// Explains why open connections were lost, if the virtual address itself is the reason.
    package func explanationOfLosses(at address: IPAddress) -> [String] {
        let open = rounds.flatMap(\.listeners).map(\.openConnections).reduce(DrillSurvival(), +)
        guard address.isLoopback, open.survived < open.total else { return [] }
        return ["", "Open connections survive only on a real network interface, and \(address) is a loopback address."]
    }

    private func summary(of listener: DrillListenerResult) -> [String] {
        let results = rounds.flatMap(\.listeners).filter { $0.name == listener.name }
        var new = "  new connections: \(results.reduce(0) { $0 + $1.lost }) lost"
        if let times = DrillDurationSummary(results.compactMap(\.firstResponse)) {
            new +=
                ", first answer after \(Self.milliseconds(times.median)) (at most \(Self.milliseconds(times.maximum)))"
        }
        let lines = ["", "\(listener.protocolName), listener \(printable(listener.name))", new]
        let open = results.map(\.openConnections).reduce(DrillSurvival(), +)
        guard open.total > 0 else { return lines }
        let losses = open.survived == open.total ? "" : ", \(open.closed) closed or reset, \(open.timedOut) timed out"
        return lines + ["  open connections: \(open.survived) of \(open.total) survived\(losses)"]
    }

    private var measurements: [[Nanoseconds]] {
        [
            rounds.compactMap(\.detection), rounds.compactMap(\.election), rounds.compactMap(\.address),
            rounds.compactMap(\.firstResponse),
        ]
    }

    private static func cells(_ round: FailoverDrillRoundResult) -> [String] {
        [round.detection, round.election, round.address, round.firstResponse].map { $0.map(milliseconds) ?? "-" }
            + ["\(round.lost)"]
    }

    private static func milliseconds(_ time: Nanoseconds) -> String {
        let tenths = (time.milliseconds * 10).rounded()
        return "\(tenths / 10) ms"
    }
}

package struct DrillDurationSummary: Sendable {
    package var minimum: Nanoseconds
    /// The median. For an even number of values, this is the lower of the two middle values.
    package var median: Nanoseconds
    package var maximum: Nanoseconds

    /// Computes the minimum, median and maximum of `times`. Returns nil if it is empty.
    package init?(_ times: [Nanoseconds]) {
        let sorted = times.sorted()
        guard let first = sorted.first, let last = sorted.last else { return nil }
        minimum = first
        median = sorted[(sorted.count - 1) / 2]
        maximum = last
    }
}

/// A histogram of durations, with bucket bounds in a 1-2-5 series.
package struct DrillHistogram: Sendable {
    /// The exclusive upper bounds of the buckets, in milliseconds. Longer durations go into one overflow bucket.
    private static let bounds: [UInt64] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000]
    private static let barWidth = 40

    /// The number of durations in each bucket. The last element is the overflow bucket.
    package let counts: [Int]

    package init(_ times: [Nanoseconds]) {
        var counts = [Int](repeating: 0, count: Self.bounds.count + 1)
        for time in times {
            let index = Self.bounds.firstIndex { time < .milliseconds($0) } ?? Self.bounds.count
            counts[index] += 1
        }
        self.counts = counts
    }

    /// The histogram as a text bar chart, from the first non-empty bucket to the last.
    package var lines: [String] {
        guard let first = counts.firstIndex(where: { $0 > 0 }), let last = counts.lastIndex(where: { $0 > 0 }),
            let maxCount = counts.max()
        else { return [] }
        return (first...last).map { index in
            let count = counts[index]
            let length = (count * Self.barWidth + maxCount - 1) / maxCount
            let bar = String(repeating: "#", count: length)
            return "\(Self.label(index).padded(to: 14))\("\(count)".leftPadded(to: 5))  \(bar)".trimmingEnd
        }
    }

    private static func label(_ index: Int) -> String {
        if index == 0 { return "below \(bounds[0])" }
        if index == bounds.count { return "\(bounds[index - 1]) and more" }
        return "\(bounds[index - 1]) to \(bounds[index])"
    }
}

extension String {
    fileprivate func padded(to width: Int) -> String { self + spaces(to: width) }
    fileprivate func leftPadded(to width: Int) -> String { spaces(to: width) + self }
    fileprivate var trimmingEnd: String { String(reversed().drop { $0 == " " }.reversed()) }
    private func spaces(to width: Int) -> String { String(repeating: " ", count: Swift.max(0, width - count)) }
}
