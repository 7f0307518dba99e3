import Posix

/// Parses the fields of a DNS message. Any input yields either values or an error, in time proportional to its length.
struct DNSReader {
    struct MalformedError: Error {}

    struct Record: Sendable {
        enum RecordData: Equatable, Sendable {
            case address(IPAddress)
            case cname(String)
            case nameServer(String)
            case service(SRVRecord)
            /// The strings of a TXT record, concatenated.
            case text([UInt8])
            case startOfAuthority
            case other
        }

        var owner: String
        var type: UInt16
        var ttl: UInt32
        var content: RecordData
        /// The position of the whole record in the message.
        var range: Range<Int>
        /// The position of the record's data in the message.
        var dataRange: Range<Int>
    }

    private static let pointerBits: UInt8 = 0xC0

    private let bytes: [UInt8]
    private(set) var offset = 0

    init(_ bytes: [UInt8], at offset: Int = 0) { (self.bytes, self.offset) = (bytes, offset) }

    /// Returns true if the byte can occur in a lowercase host name, including the dots between labels.
    static func isHostByte(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"),
            UInt8(ascii: "_"), UInt8(ascii: "."):
            true
        case _: false
        }
    }

    mutating func read16() throws(MalformedError) -> UInt16 {
        guard bytes.count - offset >= 2 else { throw MalformedError() }
        defer { offset += 2 }
        return UInt16(bytes[offset]) << 8 | UInt16(bytes[offset + 1])
    }

    mutating func read(count: Int) throws(MalformedError) -> ArraySlice<UInt8> {
        guard bytes.count - offset >= count else { throw MalformedError() }
        defer { offset += count }
        return bytes[offset..<offset + count]
    }

    private mutating func read32() throws(MalformedError) -> UInt32 {
        UInt32(try read16()) << 16 | UInt32(try read16())
    }

    /// Reads a possibly compressed name and returns it in lowercase without a trailing dot. Bytes that are invalid in a
    /// host name become `?`, which no query contains.
    mutating func readName() throws(MalformedError) -> String {
        var name: [UInt8] = []
        var position = offset
        var end: Int?
        // To rule out loops, a DNS compression pointer must point before the start of the sequence of labels that it
        // ends.
        var runStart = offset
        while true {
            guard position < bytes.count else { throw MalformedError() }
            let length = bytes[position]
            if length & Self.pointerBits == Self.pointerBits {
                guard position + 1 < bytes.count else { throw MalformedError() }
                let target = Int(length & ~Self.pointerBits) << 8 | Int(bytes[position + 1])
                guard target < runStart else { throw MalformedError() }
                end = end ?? position + 2
                (position, runStart) = (target, target)
                continue
            }
            guard length & Self.pointerBits == 0, position + 1 + Int(length) <= bytes.count else {
                throw MalformedError()
            }
            if length == 0 { break }
            if !name.isEmpty { name.append(UInt8(ascii: ".")) }
            for byte in bytes[position + 1...position + Int(length)] {
                let lower = UInt8(ascii: "A")...UInt8(ascii: "Z") ~= byte ? byte | 0x20 : byte
                name.append(Self.isHostByte(lower) && lower != UInt8(ascii: ".") ? lower : UInt8(ascii: "?"))
            }
            guard name.count <= DNSQuestion.maxNameLength else { throw MalformedError() }
            position += 1 + Int(length)
        }
        offset = end ?? position + 1
        return String(decoding: name, as: UTF8.self)
    }

    mutating func readRecord() throws(MalformedError) -> Record {
        let start = offset
        let owner = try readName()
        let (type, recordClass) = (try read16(), try read16())
        let rawTTL = try read32()
        let end = Int(try read16()) + offset
        guard end <= bytes.count else { throw MalformedError() }
        let dataRange = offset..<end
        let content = recordClass == DNSQuestion.internetClass ? try readContent(type, end: end) : .other
        guard offset <= end else { throw MalformedError() }
        offset = end
        // A TTL with its top bit set is treated as zero (RFC 2181 section 8).
        return Record(
            owner: owner, type: type, ttl: rawTTL > Int32.max ? 0 : rawTTL, content: content, range: start..<end,
            dataRange: dataRange)
    }

    private mutating func readContent(_ type: UInt16, end: Int) throws(MalformedError) -> Record.RecordData {
        switch DNSQuestion.RecordType(rawValue: type) {
        case .alias: return .cname(try readName())
        case .nameServer: return .nameServer(try readName())
        case .startOfAuthority: return .startOfAuthority
        case .text:
            var text: [UInt8] = []
            while offset < end {
                let length = Int(bytes[offset])
                text += try read(count: 1 + length).dropFirst()
            }
            return .text(text)
        case .ipv4:
            guard end - offset == 4 else { throw MalformedError() }
            return .address(IPAddress(v4: try read32()))
        case .ipv6:
            guard end - offset == 16 else { throw MalformedError() }
            let high = UInt64(try read32()) << 32 | UInt64(try read32())
            return .address(IPAddress(high: high, low: UInt64(try read32()) << 32 | UInt64(try read32())))
        case .service:
            return .service(
                SRVRecord(
                    priority: try read16(), weight: try read16(), port: try read16(), target: try readName()))
        case nil: return .other
        }
    }
}
