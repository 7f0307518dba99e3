import Posix

/// Something that is not as it should be, told as whoever is paged at night needs to read it.
package struct Problem: Equatable, Sendable {
    package enum Severity: UInt8, Hashable, Sendable, Comparable, CaseIterable {
        /// Clients notice nothing yet.
        case warning = 1
        /// Some requests fail or take longer, or the next failure will be noticed.
        case degraded = 2
        /// Clients are not served.
        case outage = 3

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    /// What it is about, as `listener web`: the same for as long as the same thing is wrong, however its text changes.
    package var subject: String
    package var severity: Severity
    /// What is wrong, and where.
    package var what: String
    /// What it means for clients.
    package var effect: String
    /// What helps, as one types it; nil where no command does.
    package var command: String?
    package var since: WallTime

    package init(
        _ subject: String, _ severity: Severity, what: String, effect: String, command: String? = nil, since: WallTime
    ) {
        self.subject = subject
        self.severity = severity
        self.what = what
        self.effect = effect
        self.command = command
        self.since = since
    }

    package enum Limit {
        package static let subjectBytes = 200
        package static let textBytes = 400
    }
}

extension Problem: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(DecodingFault) {
        subject = try reader.readText("subject", limit: Limit.subjectBytes)
        let offset = reader.offset
        guard let severity = Severity(rawValue: try reader.read()) else {
            throw .invalid(what: "severity", offset: offset)
        }
        self.severity = severity
        what = try reader.readText("problem", limit: Limit.textBytes)
        effect = try reader.readText("effect", limit: Limit.textBytes)
        let command = try reader.readText("command", limit: Limit.textBytes)
        self.command = command.isEmpty ? nil : command
        since = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(subject.cutOff(atBytes: Limit.subjectBytes))
        writer.write(severity.rawValue)
        writer.write(what.cutOff(atBytes: Limit.textBytes))
        writer.write(effect.cutOff(atBytes: Limit.textBytes))
        writer.write((command ?? "").cutOff(atBytes: Limit.textBytes))
        writer.write(since)
    }
}
