/// The response code of a DNS message (RFC 1035 section 4.1.1, RFC 2136 section 2.2).
struct DNSResponseCode: Equatable, Sendable, CustomStringConvertible {
    let rawValue: UInt16

    init(_ rawValue: UInt16) { self.rawValue = rawValue }

    static let success = Self(0)
    static let formatError = Self(1)
    static let serverFailure = Self(2)
    static let noSuchName = Self(3)
    static let notImplemented = Self(4)
    static let refused = Self(5)
    static let notAuthoritative = Self(9)

    /// Only the codes that occur in practice have their own text.
    var description: String {
        switch self {
        case .formatError: "it could not parse the query (FORMERR)"
        case .serverFailure: "server failure (SERVFAIL)"
        case .notImplemented: "not implemented (NOTIMP)"
        case .refused: "query refused (REFUSED)"
        case .notAuthoritative: "not authoritative for the zone (NOTAUTH)"
        case _: "error \(rawValue)"
        }
    }
}

/// A response from a name server, split into its sections.
package struct DNSMessage: Sendable {
    enum Opcode: UInt16 {
        case query = 0
        case update = 5
    }

    let bytes: [UInt8]
    private let flags: UInt16
    /// The answer section, or nil if it cannot be parsed.
    private(set) var answers: [DNSReader.Record]?
    /// The records of the later sections up to the first malformed one, which does not invalidate the answer.
    private(set) var authorities: [DNSReader.Record] = []
    private(set) var additionals: [DNSReader.Record] = []

    var isAuthoritative: Bool { flags & 1 << 10 != 0 }
    var isTruncated: Bool { flags & 1 << 9 != 0 }
    var code: DNSResponseCode { DNSResponseCode(flags & 0xF) }

    /// Returns nil if the message does not match the ID and question, in which case the caller must ignore it.
    init?(_ bytes: [UInt8], to question: DNSQuestion, id: UInt16, opcode: Opcode = .query) {
        var reader = DNSReader(bytes)
        let header = (0..<6).compactMap { _ in try? reader.read16() }
        let isResponse: UInt16 = 0b10000
        guard header.count == 6, header[0] == id, header[1] >> 11 == isResponse | opcode.rawValue else { return nil }
        (self.bytes, flags) = (bytes, header[1])
        if header[2] == 0 {
            // A server may omit the question if it did not understand it, and in the response to an update.
            guard opcode == .update || (code != .success && code != .noSuchName) else { return nil }
        } else {
            guard header[2] == 1, (try? reader.readName()) == question.name,
                (try? reader.read16()) == question.recordType.rawValue,
                (try? reader.read16()) == DNSQuestion.internetClass
            else { return nil }
        }
        let (answerCount, authorityCount) = (Int(header[3]), Int(header[4]))
        var records: [DNSReader.Record] = []
        while records.count < answerCount + authorityCount + Int(header[5]), let record = try? reader.readRecord() {
            records.append(record)
        }
        guard records.count >= answerCount else { return }
        answers = Array(records.prefix(answerCount))
        authorities = Array(records.dropFirst(answerCount).prefix(authorityCount))
        additionals = Array(records.dropFirst(answerCount + authorityCount))
    }

    /// Returns the data of the answer's records that belong to exactly this name.
    func contents(at name: String) -> [DNSReader.Record.RecordData] {
        (answers ?? []).filter { $0.owner == name }.map(\.content)
    }

    /// The size that the message would have without name compression.
    var uncompressedSize: Int {
        ((answers ?? []) + authorities + additionals).reduce(bytes.count) { size, record in
            let (fixedFields, serviceFields, nameOverhead) = (10, 6, 2)
            var data = record.dataRange.count
            if case .service(let service) = record.content {
                data = serviceFields + service.target.utf8.count + nameOverhead
            }
            return size - record.range.count + record.owner.utf8.count + nameOverhead + fixedFields + data
        }
    }
}
