import Model
import Posix

/// The state of one rate limit key, expressed as the time until its bucket is full again because nodes do not share a
/// clock. For a quota, it may be a `QuotaCount` instead.
package struct RateLimitKeyState: Equatable, Sendable {
    package var key: UInt64
    package var timeToFull: Nanoseconds

    package init(key: UInt64, timeToFull: Nanoseconds) {
        self.key = key
        self.timeToFull = timeToFull
    }
}

/// A report of the rate limit quota for one key that a node has consumed without borrowing it, either as the leader or
/// while there is no leader.
package struct RateLimitUsage: Equatable, Sendable {
    package var key: UInt64
    /// The time until the rate limit key's token bucket is full again, as the sending node sees it.
    package var timeToFull: Nanoseconds
    /// The rate limit quota that the sending node has consumed since its last report, expressed as the time that the
    /// bucket needs to refill it.
    package var used: Nanoseconds

    package init(key: UInt64, timeToFull: Nanoseconds, used: Nanoseconds) {
        self.key = key
        self.timeToFull = timeToFull
        self.used = used
    }
}

/// The role that a node announces to a peer for the cluster's rate limits.
package enum RateLimitPeerRole: UInt8, Hashable, Sendable {
    case owner = 1
    /// The sending node borrows rate limit quota from the receiving node, which it regards as the owner of the buckets.
    case borrowerOfReceiver = 2
    case other = 3
}

/// A node's request to borrow rate limit quota for one key from the leader, which owns the buckets, or to return unused
/// quota.
package struct RateLimitQuotaRequest: Equatable, Sendable {
    package var key: UInt64
    package var settings: GCRAParameters
    /// The number of client requests on the borrowing node that are waiting for this rate limit quota.
    package var waitingRequests: UInt32
    /// The number of client requests that the borrowing node expects soon for this rate limit key, estimated from its
    /// use of the quota that it last borrowed.
    package var expectedDemand: UInt32
    /// The rate limit quota, in requests, that the node borrowed earlier and now returns unused.
    package var returned: UInt32
    /// The time until the period of a daily or monthly quota ends, or zero for a rate.
    package var resetsIn = Nanoseconds.zero

    package init(
        key: UInt64, settings: GCRAParameters, waitingRequests: UInt32, expectedDemand: UInt32, returned: UInt32,
        resetsIn: Nanoseconds = .zero
    ) {
        self.resetsIn = resetsIn
        self.key = key
        self.settings = settings
        self.waitingRequests = waitingRequests
        self.expectedDemand = expectedDemand
        self.returned = returned
    }
}

package struct RateLimitQuotaResponse: Equatable, Sendable {
    package var key: UInt64
    package var lent: UInt32
    /// The time until rate limit quota is available again if the leader could not lend enough for all waiting requests,
    /// and zero otherwise.
    package var retryAfter: Nanoseconds

    package init(key: UInt64, lent: UInt32, retryAfter: Nanoseconds) {
        self.key = key
        self.lent = lent
        self.retryAfter = retryAfter
    }
}

/// A message between nodes that synchronizes rate limits.
package enum RateLimitSyncMessage: Equatable, Sendable {
    case snapshot([RateLimitKeyState])
    case quotaRequests([RateLimitQuotaRequest])
    case quotaResponses([RateLimitQuotaResponse])
    case usage([RateLimitUsage])
    /// Announces whether the sending node owns the rate limit buckets or borrows quota. It is sent after the node's
    /// final usage report for its previous role.
    case role(RateLimitPeerRole)

    private static let version: UInt8 = 1
    /// Marks a list of quota requests in which each is followed by `resetsIn`.
    private static let kindWithResets: UInt8 = 6
    /// The maximum number of list entries in one message, which keeps the message within the transport's size limit.
    static let maxEntries = 30_000

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(PeerMessageKind.rateLimits.rawValue)
        writer.write(Self.version)
        switch self {
        case .snapshot(let snapshot):
            writer.write(UInt8(1))
            writer.write(list: snapshot)
        case .quotaRequests(let quotaRequests) where quotaRequests.contains { $0.resetsIn > .zero }:
            writer.write(Self.kindWithResets)
            writer.write(list: quotaRequests) { writer, request in
                writer.write(request)
                writer.write(request.resetsIn.count)
            }
        case .quotaRequests(let quotaRequests):
            writer.write(UInt8(2))
            writer.write(list: quotaRequests)
        case .quotaResponses(let quotaResponses):
            writer.write(UInt8(3))
            writer.write(list: quotaResponses)
        case .usage(let usage):
            writer.write(UInt8(4))
            writer.write(list: usage)
        case .role(let role):
            writer.write(UInt8(5))
            writer.write(role.rawValue)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(PeerMessageKind.rateLimits.rawValue)
        try reader.expectVersion(Self.version)
        switch try reader.read(UInt8.self) {
        case 1: self = .snapshot(try reader.readList("key states", limit: Self.maxEntries))
        case 2: self = .quotaRequests(try reader.readList("quota requests", limit: Self.maxEntries))
        case Self.kindWithResets:
            self = .quotaRequests(
                try reader.readList("quota requests", limit: Self.maxEntries) { reader throws(BinaryDecodingError) in
                    var request = try reader.read(RateLimitQuotaRequest.self)
                    request.resetsIn = try reader.readDuration()
                    return request
                })
        case 3: self = .quotaResponses(try reader.readList("quota responses", limit: Self.maxEntries))
        case 4: self = .usage(try reader.readList("usage", limit: Self.maxEntries))
        case 5:
            guard let role = RateLimitPeerRole(rawValue: try reader.read()) else {
                throw .invalid(label: "role", offset: reader.offset - 1)
            }
            self = .role(role)
        case _: throw .invalid(label: "message kind", offset: reader.offset - 1)
        }
        try reader.finish()
    }
}

extension RateLimitKeyState: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(key: try reader.read(), timeToFull: try reader.readTimeToFull())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(timeToFull.count)
    }
}

extension RateLimitUsage: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(key: try reader.read(), timeToFull: try reader.readTimeToFull(), used: try reader.readDuration())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(timeToFull.count)
        writer.write(used.count)
    }
}

extension RateLimitQuotaRequest: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        key = try reader.read()
        let interval = try reader.readDuration()
        let burst = try reader.read(UInt32.self)
        let (span, overflow) = interval.count.multipliedReportingOverflow(by: UInt64(burst))
        guard span > 0, !overflow, span <= Nanoseconds.maxTimeToFull.count else {
            throw .invalid(label: "rate limit parameters", offset: reader.offset)
        }
        settings = GCRAParameters(interval: interval, burst: burst)
        waitingRequests = try reader.read()
        expectedDemand = try reader.read()
        returned = try reader.read()
        guard returned <= burst else { throw .invalid(label: "returned requests", offset: reader.offset) }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(settings.interval.count)
        writer.write(settings.burst)
        writer.write(waitingRequests)
        writer.write(expectedDemand)
        writer.write(returned)
    }
}

extension RateLimitQuotaResponse: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        key = try reader.read()
        lent = try reader.read()
        retryAfter = try reader.readDuration()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(lent)
        writer.write(retryAfter.count)
    }
}

extension Nanoseconds {
    /// The upper bound for decoded durations. No rate limit takes a year to refill.
    fileprivate static let maxTimeToFull = Nanoseconds.seconds(366 * 86_400)
}

extension BinaryReader {
    fileprivate mutating func readTimeToFull() throws(BinaryDecodingError) -> Nanoseconds {
        let time = Nanoseconds(try read())
        guard time <= .maxTimeToFull || time.isQuotaCount else {
            throw .invalid(label: "rate limit duration", offset: offset - 8)
        }
        return time
    }

    fileprivate mutating func readDuration() throws(BinaryDecodingError) -> Nanoseconds {
        let duration = Nanoseconds(try read())
        guard duration <= .maxTimeToFull else { throw .invalid(label: "rate limit duration", offset: offset - 8) }
        return duration
    }
}
