import Posix

/// The state of one rate limit key, expressed as the time until its bucket is full again because nodes do not share a
/// clock.
package struct RateLimitKeyState: Equatable, Sendable {
    package var key: UInt64
    package var rest: Nanoseconds

    package init(key: UInt64, rest: Nanoseconds) {
        self.key = key
        self.rest = rest
    }
}

/// The quota of one key that a node has consumed on its own authority, either as the owner or while there is no owner.
package struct RateLimitUsage: Equatable, Sendable {
    package var key: UInt64
    /// The time until the key's bucket is full again, as the sender sees it.
    package var rest: Nanoseconds
    /// The consumption since the sender's last report, expressed as refill time.
    package var used: Nanoseconds

    package init(key: UInt64, rest: Nanoseconds, used: Nanoseconds) {
        self.key = key
        self.rest = rest
        self.used = used
    }
}

/// The role that a node announces to a peer for the cluster's rate limits.
package enum RateLimitPeerRole: UInt8, Hashable, Sendable {
    case owner = 1
    /// The sender borrows quota from the receiver, which it regards as the owner.
    case borrowerOfReceiver = 2
    case other = 3
}

/// A node's request to borrow rate limit quota for one key from the owner, or to return unused quota.
package struct QuotaRequest: Equatable, Sendable {
    package var key: UInt64
    package var settings: GCRAParameters
    /// The number of client requests that are waiting for the owner's response.
    package var waiting: UInt32
    /// The number of requests that the borrower expects soon, estimated from its previous lease.
    package var wanted: UInt32
    /// The number of requests that were borrowed earlier and not used.
    package var returned: UInt32

    package init(key: UInt64, settings: GCRAParameters, waiting: UInt32, wanted: UInt32, returned: UInt32) {
        self.key = key
        self.settings = settings
        self.waiting = waiting
        self.wanted = wanted
        self.returned = returned
    }
}

package struct QuotaResponse: Equatable, Sendable {
    package var key: UInt64
    package var lent: UInt32
    /// The time until quota is available again if the owner could not cover all waiting requests, and zero otherwise.
    package var refused: Nanoseconds

    package init(key: UInt64, lent: UInt32, refused: Nanoseconds) {
        self.key = key
        self.lent = lent
        self.refused = refused
    }
}

/// A message between nodes that synchronizes rate limits.
package enum RateLimitMessage: Equatable, Sendable {
    case changes([RateLimitKeyState])
    case questions([QuotaRequest])
    case answers([QuotaResponse])
    case uses([RateLimitUsage])
    /// Announces the sender's role. It is sent after the sender's final usage report for its previous role.
    case standing(RateLimitPeerRole)

    private static let version: UInt8 = 1
    /// The maximum number of list entries in one message, which keeps the message within the transport's size limit.
    static let limit = 30_000

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(PeerMessageKind.limits.rawValue)
        writer.write(Self.version)
        switch self {
        case .changes(let changes):
            writer.write(UInt8(1))
            writer.write(list: changes)
        case .questions(let questions):
            writer.write(UInt8(2))
            writer.write(list: questions)
        case .answers(let answers):
            writer.write(UInt8(3))
            writer.write(list: answers)
        case .uses(let uses):
            writer.write(UInt8(4))
            writer.write(list: uses)
        case .standing(let standing):
            writer.write(UInt8(5))
            writer.write(standing.rawValue)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(PeerMessageKind.limits.rawValue)
        try reader.expectVersion(Self.version)
        switch try reader.read(UInt8.self) {
        case 1: self = .changes(try reader.readList("key states", limit: Self.limit))
        case 2: self = .questions(try reader.readList("quota requests", limit: Self.limit))
        case 3: self = .answers(try reader.readList("quota responses", limit: Self.limit))
        case 4: self = .uses(try reader.readList("usage", limit: Self.limit))
        case 5:
            guard let standing = RateLimitPeerRole(rawValue: try reader.read()) else {
                throw .invalid(what: "role", offset: reader.offset - 1)
            }
            self = .standing(standing)
        case _: throw .invalid(what: "message kind", offset: reader.offset - 1)
        }
        try reader.finish()
    }
}

extension RateLimitKeyState: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(key: try reader.read(), rest: try reader.readRest())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(rest.count)
    }
}

extension RateLimitUsage: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(key: try reader.read(), rest: try reader.readRest(), used: try reader.readRest())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(rest.count)
        writer.write(used.count)
    }
}

extension QuotaRequest: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        key = try reader.read()
        let interval = try reader.readRest()
        let burst = try reader.read(UInt32.self)
        let (span, overflow) = interval.count.multipliedReportingOverflow(by: UInt64(burst))
        guard span > 0, !overflow, span <= Nanoseconds.longestRest.count else {
            throw .invalid(what: "rate limit parameters", offset: reader.offset)
        }
        settings = GCRAParameters(interval: interval, burst: burst)
        waiting = try reader.read()
        wanted = try reader.read()
        returned = try reader.read()
        guard returned <= burst else { throw .invalid(what: "returned requests", offset: reader.offset) }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(settings.interval.count)
        writer.write(settings.burst)
        writer.write(waiting)
        writer.write(wanted)
        writer.write(returned)
    }
}

extension QuotaResponse: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        key = try reader.read()
        lent = try reader.read()
        refused = try reader.readRest()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(lent)
        writer.write(refused.count)
    }
}

extension Nanoseconds {
    /// The upper bound for decoded durations. No rate limit takes a year to refill.
    fileprivate static let longestRest = Nanoseconds.seconds(366 * 86_400)
}

extension BinaryReader {
    fileprivate mutating func readRest() throws(BinaryDecodingError) -> Nanoseconds {
        let rest = Nanoseconds(try read())
        guard rest <= .longestRest else { throw .invalid(what: "rate limit duration", offset: offset - 8) }
        return rest
    }
}
