import Posix

/// A `NodeCondition` as one node has it.
package struct NodeImpairment: Equatable, Sendable {
    static let maxTextBytes: Int = 400
    private static let maxAddresses: Int = 256

    package var name: String
    package var rule: ConditionRule
    /// The number of affected ports, upstreams or the like.
    package var count: UInt16
    /// The affected virtual addresses. It is empty if all are affected.
    package var addresses: [IPAddress]
    package var summary: String
    /// The subject of the first problem that describes it. It tells whether two nodes lack the same thing.
    package var subject: String
    /// A command that helps, or an empty string.
    package var command: String

    package init(
        _ condition: NodeCondition, count: Int = 1, addresses: [IPAddress] = [], subject: String = "",
        command: String = ""
    ) {
        name = condition.rawValue
        rule = condition.rule
        self.count = UInt16(clamping: count)
        self.addresses = addresses.count > Self.maxAddresses ? [] : addresses
        summary = condition.summary(count: count)
        self.subject = subject.truncated(toBytes: Self.maxTextBytes)
        self.command = command.utf8.count > Self.maxTextBytes ? "" : command
    }

    package func affects(_ address: IPAddress) -> Bool { addresses.isEmpty || addresses.contains(address) }
}

extension NodeImpairment: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        name = try reader.readString("condition", limit: Self.maxTextBytes)
        rule = try reader.read()
        count = try reader.read()
        addresses = try reader.readList("addresses", limit: Self.maxAddresses)
        summary = try reader.readString("summary", limit: Self.maxTextBytes)
        subject = try reader.readString("subject", limit: Self.maxTextBytes)
        command = try reader.readString("command", limit: Self.maxTextBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(name)
        writer.write(rule)
        writer.write(count)
        writer.write(list: addresses)
        writer.write(summary)
        writer.write(subject)
        writer.write(command)
    }
}
