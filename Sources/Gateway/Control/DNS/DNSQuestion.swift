/// A DNS question: a name and a record type (RFC 1035, RFC 2782, RFC 3596).
package struct DNSQuestion: Equatable, Sendable {
    /// The record types A, AAAA and SRV. The raw value is the TYPE code on the wire.
    package enum RecordType: UInt16, Hashable, Sendable, CaseIterable {
        case ipv4 = 1
        case ipv6 = 28
        case service = 33
    }

    /// The queried name, in lowercase and without a trailing dot.
    package let name: String
    package let recordType: RecordType

    /// Returns nil if the name does not fit in a query or has characters that no host name has.
    package init?(_ name: String, _ recordType: RecordType) {
        let labels = name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard name.utf8.count <= Self.maxNameLength, labels.allSatisfy({ 1...63 ~= $0.count }),
            name.utf8.allSatisfy(DNSReader.isHostByte)
        else { return nil }
        self.name = name
        self.recordType = recordType
    }

    static let maxNameLength = 253
    /// The DNS class IN.
    static let internetClass: UInt16 = 1

    /// Encodes the question as a query message with recursion desired.
    package func encoded(id: UInt16) -> [UInt8] {
        let recursionDesired: UInt16 = 1 << 8
        var bytes: [UInt8] = []
        func write(_ value: UInt16) { bytes += [UInt8(value >> 8), UInt8(truncatingIfNeeded: value)] }
        for value in [id, recursionDesired, 1, 0, 0, 0] { write(value) }
        for label in name.utf8.split(separator: UInt8(ascii: ".")) { bytes += [UInt8(label.count)] + label }
        bytes.append(0)
        write(recordType.rawValue)
        write(Self.internetClass)
        return bytes
    }
}
