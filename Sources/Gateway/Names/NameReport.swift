import Posix

/// How a name does, as the node tells that asks for it.
package struct NameReport: Equatable, Sendable {
    package var name: String
    /// Nil before the first good answer.
    package var answeredAt: WallTime?
    /// Why the last look-up gave nothing; nil when it went well.
    package var problem: String?
    package var hasAddresses: Bool

    package init(_ name: DNSName, _ record: NameRecord, at now: Instant, wall: WallTime = .now()) {
        self.name = name.text
        answeredAt = record.answeredAt.map { answered in
            WallTime(millisecondsSince1970: wall.millisecondsSince1970 - Int64((now - answered).count / 1_000_000))
        }
        problem = record.problem?.cutOff(atBytes: Limit.problemBytes)
        hasAddresses = !record.endpoints.isEmpty
    }

    package enum Limit {
        /// Told to the others; those without a problem are left out first.
        static let names = 128
        static let problemBytes = 160
    }

    /// With which the subjects of their problems begin.
    package static let subjects = "name "

    /// For the operator; nil where nothing is wrong.
    package var trouble: Problem? {
        problem.map { problem in
            Problem(
                Self.subjects + name, hasAddresses ? .warning : .degraded, what: "cannot resolve \(name): \(problem)",
                effect: hasAddresses
                    ? "its last known addresses stay in use" : "its upstream gets no backends from this name",
                command: Self.command(asking: name), since: .now())
        }
    }

    /// By which an operator sees what the system finds.
    static func command(asking name: String) -> String {
        name.hasPrefix("_") ? "dig SRV \(name)" : "getent ahosts \(name)"
    }
}

extension NameReport: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(DecodingFault) {
        name = try reader.readText("name", limit: Command.Limit.addressBytes)
        answeredAt = try reader.readOptional("time of an answer")
        let text = try reader.readText("problem of a name", limit: Limit.problemBytes)
        problem = text.isEmpty ? nil : text
        hasAddresses = try reader.readFlag("addresses")
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(optional: answeredAt)
        writer.write(problem ?? "")
        writer.write(UInt8(hasAddresses ? 1 : 0))
    }

    /// Those that are told to others.
    static func told(of all: [NameReport]) -> ArraySlice<NameReport> {
        (all.filter { $0.problem != nil } + all.filter { $0.problem == nil }).prefix(Limit.names)
    }
}
