import Posix

/// A problem with the cluster or a node, described so that an on-call operator can act on it.
package struct ClusterProblem: Equatable, Sendable {
    package enum Severity: UInt8, Hashable, Sendable, Comparable, CaseIterable {
        /// The problem does not affect clients yet.
        case warning = 1
        /// Some requests fail or are slower, or the next failure will affect clients.
        case degraded = 2
        /// The problem prevents clients from being served.
        case outage = 3

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    /// Identifies the problem, such as `listener web`. The subject stays the same while the problem lasts, even if its
    /// text changes.
    package var subject: String
    package var severity: Severity
    /// A description of what is wrong and where.
    package var summary: String
    /// The problem's impact on clients.
    package var effect: String
    /// A shell command that helps to diagnose or fix the problem, or nil if there is none.
    package var command: String?
    package var since: WallTime

    package init(
        _ subject: String, _ severity: Severity, summary: String, effect: String, command: String? = nil,
        since: WallTime
    ) {
        self.subject = subject
        self.severity = severity
        self.summary = summary
        self.effect = effect
        self.command = command
        self.since = since
    }

    package enum Limit {
        package static let subjectBytes = 200
        package static let textBytes = 400
    }
}

extension ClusterProblem: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        subject = try reader.readString("subject", limit: Limit.subjectBytes)
        let offset = reader.offset
        guard let severity = Severity(rawValue: try reader.read()) else {
            throw .invalid(label: "severity", offset: offset)
        }
        self.severity = severity
        summary = try reader.readString("problem", limit: Limit.textBytes)
        effect = try reader.readString("effect", limit: Limit.textBytes)
        let command = try reader.readString("command", limit: Limit.textBytes)
        self.command = command.isEmpty ? nil : command
        since = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(subject.truncated(toBytes: Limit.subjectBytes))
        writer.write(severity.rawValue)
        writer.write(summary.truncated(toBytes: Limit.textBytes))
        writer.write(effect.truncated(toBytes: Limit.textBytes))
        writer.write((command ?? "").truncated(toBytes: Limit.textBytes))
        writer.write(since)
    }
}
