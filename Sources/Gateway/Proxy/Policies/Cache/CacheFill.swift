import HTTP
import Posix

/// A fetch in flight whose response may be stored in the cache. It acts as the cache lock: other requests for the same
/// response can wait for it.
package final class CacheFill: @unchecked Sendable {
    /// How a fill has ended.
    package enum Outcome: Sendable {
        case response(CachedResponse)
        /// The response cannot be stored. It has a status if it replaces what the cache has for its request.
        case uncacheable(replacingWith: UInt16?)
        case backendFailed
        /// The fill has shown nothing about the resource, so one of the waiting requests takes over.
        case abandoned

        /// The outcome of a backend's response that is not stored (RFC 9111 section 4.3.3).
        static func refused(status: UInt16) -> Outcome {
            switch status {
            case 500...: .backendFailed
            case _ where status == 304 || CacheFreshnessRules.concernsOneRequest(status):
                .uncacheable(replacingWith: nil)
            case _: .uncacheable(replacingWith: status)
            }
        }

        /// The outcome of a fill whose exchange has ended before its response was stored or refused.
        ///
        /// - Parameter status: The status of the backend's response, or 0 if there was none.
        static func unfinished(_ failure: LocalResponse?, status: UInt16) -> Outcome {
            if case .errorPage = failure { return .refused(status: status) }
            return failure?.isBackendFailure == true || failure == .responseCutShort ? .backendFailed : .abandoned
        }
    }

    /// A fill advances only as fast as its client reads, so no further request waits for one that is idle this long.
    private static var stallTimeout: Nanoseconds { .milliseconds(500) }

    let entry: CacheEntry
    /// Orders the fills, purges and invalidations of one shard.
    let sequence: UInt64
    let startedAt: Instant
    private let lockTimeout: Nanoseconds
    let coding: ContentCoding?
    /// The names belong to the routing table, which the fetching request keeps alive.
    let ignoredCookies: IgnoredNames
    /// Whether the request identified its client. No other request waits for its response, which may be private.
    let isPersonal: Bool
    /// Whether the backend gets another query than the one in the key.
    let hasIgnoredParameters: Bool
    /// Whether the response is to come from another node's cache.
    let asksPeer: Bool
    /// Whether earlier responses for the key were unable to serve other requests.
    let isUnshared: Bool
    /// The selector of an earlier response. Only requests for the same variant wait for this fill.
    private let expectedSelector: VariantSelector
    private var expectedKey: [UInt8]?
    let body: PendingCachedBody

    // The shard's lock protects these properties.

    var waiters: [SuspendedRequestHandle] = []
    /// Whether a subrequest fetches the response, instead of a client's request.
    var isBackground = false

    // Only the worker that fetches the response accesses these properties.

    /// The request head as the backend receives it.
    var requestHead: [UInt8]
    /// The head of the response, once it has been accepted.
    package var accepted: CacheableHead?
    /// Whether the cache lists `body` among those that it can discard.
    var isDiscardable = false

    init(
        _ lookup: CacheLookupRequest, of entry: CacheEntry, sequence: UInt64, requestHead: UnsafeRawBufferPointer,
        asksPeer: Bool, in memory: CacheMemory, at now: Instant
    ) {
        self.entry = entry
        self.sequence = sequence
        startedAt = now
        lockTimeout = lookup.lockTimeout
        coding = lookup.coding
        ignoredCookies = lookup.ignoredCookies
        isPersonal = lookup.isPersonal
        hasIgnoredParameters = lookup.hasIgnoredParameters
        self.asksPeer = asksPeer
        isUnshared = now < entry[unsharedUntilForPersonal: lookup.isPersonal]
        expectedSelector = entry.selections.last?.selector ?? VariantSelector()
        body = PendingCachedBody(in: memory)
        self.requestHead = Array(requestHead)
        expectedKey = expectedSelector.key(for: self)
    }

    /// Whether earlier responses for the key were selected by `Accept-Encoding`.
    var expectsEncodings: Bool { expectedSelector.variesByEncoding }

    func isStalled(at now: Instant) -> Bool {
        now >= startedAt + lockTimeout || body.idleTime(at: now) >= Self.stallTimeout
    }

    /// Whether the response is likely to match the request of `lookup` too, so that this request can wait for it.
    func mayServe(
        _ lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        guard !isPersonal, coding == lookup.coding, let key = expectedSelector.key(for: lookup, &headers, fields) else {
            return false
        }
        return expectedKey?.withUnsafeBytes(key.equalsExactly) == true
    }

    func expectsSameVariant(as other: CacheFill) -> Bool { coding == other.coding && expectedKey == other.expectedKey }

    /// Makes `requestHead` that of a plain GET, whatever part of the response the client has asked for.
    func requestWholeResponse() {
        requestHead = requestHead.withUnsafeBytes { head in
            var whole = Array("GET".utf8)
            for line in HeadLineIterator(head) {
                let text = head[line.range]
                let name = HeadByteRange(from: line.start, to: text.firstIndex(of: .colon) ?? line.start)
                if line.start > 0, ConditionalField(name, of: head) != nil { continue }
                whole += line.start == 0 ? text.drop { $0 != .space } : text
                whole += [.carriageReturn, .lineFeed]
            }
            return whole + [.carriageReturn, .lineFeed]
        }
    }
}
