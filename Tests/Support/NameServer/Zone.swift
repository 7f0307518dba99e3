import Posix

/// The records and behaviour of a test DNS server.
package struct Zone: Sendable {
    package enum Record: Hashable, Sendable {
        case address(String)
        case alias(String)
        case text(String)
        case service(priority: UInt16, weight: UInt16, port: UInt16, target: String)

        fileprivate var type: UInt16 {
            switch self {
            case .address(let text): IPAddress(text)!.isIPv4 ? 1 : 28
            case .alias: 5
            case .text: 16
            case .service: 33
            }
        }
    }

    package var records: [String: [Record]] = [:]
    package var ttlSeconds: UInt32 = 1
    /// If set, every query gets this RCODE and no answers.
    package var responseCode: UInt8?
    /// The names for which the server responds with SERVFAIL.
    package var failingNames: Set<String> = []
    /// Whether responses over UDP are truncated: they have the TC bit and no answers.
    package var truncates = false
    /// If set, each response has at most this many records, and successive responses rotate through all records.
    package var maxRecordsPerResponse: Int?
    private var rotation = 0

    package init() {}

    /// Returns the response to a query, or nil if the bytes are not a DNS query.
    package mutating func answer(_ query: [UInt8], overTCP: Bool) -> [UInt8]? {
        guard query.count > 16, let end = query[12...].firstIndex(of: 0), query.count >= end + 5 else { return nil }
        var name = ""
        var offset = 12
        while offset < end {
            let label = query[offset + 1...offset + Int(query[offset])]
            name += (name.isEmpty ? "" : ".") + String(decoding: label, as: UTF8.self)
            offset += label.count + 1
        }
        let type = UInt16(query[end + 1]) << 8 | UInt16(query[end + 2])
        let question = query[12..<end + 5]
        var answers: [UInt8] = []
        var count: UInt16 = 0
        var owner = name
        while type != 5, count < 8, let alias = records[owner]?.compactMap(\.alias).first {
            answers += Self.encodeRecord(owner, .alias(alias), ttlSeconds)
            count += 1
            owner = alias
        }
        for record in selectRecords((records[owner] ?? []).filter { $0.type == type }) {
            answers += Self.encodeRecord(owner, record, ttlSeconds)
            count += 1
        }
        let isTruncated = truncates && !overTCP
        let rcode = responseCode ?? (failingNames.contains(owner) ? 2 : records[owner] == nil ? 3 : 0)
        if isTruncated || rcode != 0 { (answers, count) = ([], 0) }
        let flags: [UInt8] = [isTruncated ? 0x83 : 0x81, 0x80 | rcode]
        return query[..<2] + flags + Self.encodeUInt16(1) + Self.encodeUInt16(count) + Self.encodeUInt16(0)
            + Self.encodeUInt16(0) + question + answers
    }

    private mutating func selectRecords(_ records: [Record]) -> [Record] {
        guard let maxRecordsPerResponse, !records.isEmpty else { return records }
        rotation += 1
        return (0..<min(maxRecordsPerResponse, records.count)).map {
            records[(rotation * maxRecordsPerResponse + $0) % records.count]
        }
    }

    private static func encodeUInt16(_ value: UInt16) -> [UInt8] {
        [UInt8(value >> 8), UInt8(truncatingIfNeeded: value)]
    }

    private static func encodeName(_ text: String) -> [UInt8] {
        text.split(separator: ".").flatMap { [UInt8($0.utf8.count)] + Array($0.utf8) } + [0]
    }

    private static func encodeRecord(_ owner: String, _ record: Record, _ ttl: UInt32) -> [UInt8] {
        let data: [UInt8]
        switch record {
        case .address(let text):
            let address = IPAddress(text)!
            let bytes = withUnsafeBytes(of: (address.high.bigEndian, address.low.bigEndian)) { Array($0) }
            data = address.isIPv4 ? Array(bytes.suffix(4)) : bytes
        case .alias(let target): data = encodeName(target)
        case .text(let text): data = [UInt8(text.utf8.count)] + text.utf8
        case .service(let priority, let weight, let port, let target):
            data = encodeUInt16(priority) + encodeUInt16(weight) + encodeUInt16(port) + encodeName(target)
        }
        let ttlBytes = encodeUInt16(UInt16(ttl >> 16)) + encodeUInt16(UInt16(truncatingIfNeeded: ttl))
        return encodeName(owner) + encodeUInt16(record.type) + encodeUInt16(1) + ttlBytes
            + encodeUInt16(UInt16(data.count)) + data
    }
}

extension Zone.Record {
    fileprivate var alias: String? {
        guard case .alias(let target) = self else { return nil }
        return target
    }
}
