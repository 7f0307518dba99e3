import Posix

/// The records and behaviour of a test DNS server.
package struct Zone: Sendable {
    package enum Record: Hashable, Sendable {
        case address(String)
        case alias(String)
        case service(priority: UInt16, weight: UInt16, port: UInt16, target: String)

        fileprivate var type: UInt16 {
            switch self {
            case .address(let text): IPAddress(text)!.isIPv4 ? 1 : 28
            case .alias: 5
            case .service: 33
            }
        }
    }

    package var records: [String: [Record]] = [:]
    package var seconds: UInt32 = 1
    /// If set, every query gets this RCODE and no answers.
    package var code: UInt8?
    /// Whether responses over UDP are truncated: they have the TC bit and no answers.
    package var truncates = false
    /// If set, each response has at most this many records, and successive responses rotate through all records.
    package var share: Int?
    private var turn = 0

    package init() {}

    /// Returns the response to a query, or nil if the bytes are not a DNS query.
    package mutating func answer(_ query: [UInt8], byTCP: Bool) -> [UInt8]? {
        guard query.count > 16, let end = query[12...].firstIndex(of: 0), query.count >= end + 5 else { return nil }
        var name = ""
        var place = 12
        while place < end {
            let label = query[place + 1...place + Int(query[place])]
            name += (name.isEmpty ? "" : ".") + String(decoding: label, as: UTF8.self)
            place += label.count + 1
        }
        let type = UInt16(query[end + 1]) << 8 | UInt16(query[end + 2])
        let question = query[12..<end + 5]
        var answers: [UInt8] = []
        var count: UInt16 = 0
        var owner = name
        while count < 8, let alias = records[owner]?.compactMap(\.alias).first {
            answers += Self.record(owner, .alias(alias), seconds)
            count += 1
            owner = alias
        }
        for record in shown((records[owner] ?? []).filter { $0.type == type }) {
            answers += Self.record(owner, record, seconds)
            count += 1
        }
        let cut = truncates && !byTCP
        let result = code ?? (records[owner] == nil ? 3 : 0)
        if cut || result != 0 { (answers, count) = ([], 0) }
        let flags: [UInt8] = [cut ? 0x83 : 0x81, 0x80 | result]
        return query[..<2] + flags + Self.word(1) + Self.word(count) + Self.word(0) + Self.word(0) + question + answers
    }

    private mutating func shown(_ records: [Record]) -> [Record] {
        guard let share, !records.isEmpty else { return records }
        turn += 1
        return (0..<min(share, records.count)).map { records[(turn * share + $0) % records.count] }
    }

    private static func word(_ value: UInt16) -> [UInt8] { [UInt8(value >> 8), UInt8(truncatingIfNeeded: value)] }

    private static func name(_ text: String) -> [UInt8] {
        text.split(separator: ".").flatMap { [UInt8($0.utf8.count)] + Array($0.utf8) } + [0]
    }

    private static func record(_ owner: String, _ record: Record, _ seconds: UInt32) -> [UInt8] {
        let data: [UInt8]
        switch record {
        case .address(let text):
            let address = IPAddress(text)!
            let words = withUnsafeBytes(of: (address.high.bigEndian, address.low.bigEndian)) { Array($0) }
            data = address.isIPv4 ? Array(words.suffix(4)) : words
        case .alias(let target): data = name(target)
        case .service(let priority, let weight, let port, let target):
            data = word(priority) + word(weight) + word(port) + name(target)
        }
        let lifetime = word(UInt16(seconds >> 16)) + word(UInt16(truncatingIfNeeded: seconds))
        return name(owner) + word(record.type) + word(1) + lifetime + word(UInt16(data.count)) + data
    }
}

extension Zone.Record {
    fileprivate var alias: String? {
        guard case .alias(let target) = self else { return nil }
        return target
    }
}
