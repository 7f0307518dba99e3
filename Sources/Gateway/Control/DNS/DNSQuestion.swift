/// A DNS question: a name and a record type (RFC 1035, RFC 2782, RFC 3596).
package struct DNSQuestion: Equatable, Sendable {
    /// The raw value is the TYPE code on the wire.
    package enum RecordType: UInt16, Hashable, Sendable, CaseIterable {
        case ipv4 = 1
        case nameServer = 2
        case alias = 5
        case startOfAuthority = 6
        case text = 16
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
    /// The size of UDP responses that EDNS queries offer to receive. It fits the smallest IPv6 packet, so that nothing
    /// is fragmented.
    static let ednsPayloadBytes: UInt16 = 1232
    private static let optionsType: UInt16 = 41

    /// Encodes the question as a query message with recursion desired.
    package func encoded(id: UInt16, usesEDNS: Bool = false) -> [UInt8] {
        let recursionDesired: UInt16 = 1 << 8
        var writer = DNSWriter()
        writer.write(id, recursionDesired, 1, 0, 0, usesEDNS ? 1 : 0)
        writer.write(name: name)
        writer.write(recordType.rawValue, Self.internetClass)
        if usesEDNS { writer.writeRecord("", type: Self.optionsType, class: Self.ednsPayloadBytes, ttl: 0, data: []) }
        return writer.bytes
    }
}
