import Model
import Posix
import Raft
import State

extension LiveDocument {
    /// A rate limit key that is close to its limit or has exceeded it.
    package struct LimitedKey: Codable, Sendable {
        package var limit: String
        /// The value by which the rate limit counts requests: a client address, a route or a header value.
        package var subject: String
        package var requestsPerMinute: Int
        /// The requests per minute that got 429, or would have if the limit were not a dry run.
        package var refusedPerMinute: Int

        package init(limit: String, subject: String, requestsPerMinute: Int, refusedPerMinute: Int) {
            self.limit = limit
            self.subject = subject
            self.requestsPerMinute = requestsPerMinute
            self.refusedPerMinute = refusedPerMinute
        }
    }
}

extension ClusterStatusInputs {
    /// The busiest rate limit keys, summed over all nodes and sorted by rejected requests in descending order.
    var limitedKeys: [LiveDocument.LimitedKey] {
        var sums: [[String]: LiveDocument.LimitedKey] = [:]
        for key in directory.members.flatMap({ busyKeys(of: $0.id) }) {
            let existing = sums[[key.limit, key.subject]]
            sums[[key.limit, key.subject]] = LiveDocument.LimitedKey(
                limit: key.limit, subject: key.subject,
                requestsPerMinute: (existing?.requestsPerMinute ?? 0) + Int(key.requests),
                refusedPerMinute: (existing?.refusedPerMinute ?? 0) + Int(key.refused))
        }
        let sorted = sums.values.sorted { left, right in
            if left.refusedPerMinute != right.refusedPerMinute { return left.refusedPerMinute > right.refusedPerMinute }
            if left.requestsPerMinute != right.requestsPerMinute {
                return left.requestsPerMinute > right.requestsPerMinute
            }
            return (left.limit, left.subject) < (right.limit, right.subject)
        }
        return Array(sorted.prefix(BusyRateLimitKeyStats.Limit.keys))
    }

    private func busyKeys(of id: NodeID) -> [BusyRateLimitKeyStats] {
        if id == node { return localVitals.busyKeys }
        return isAlive(id) ? lastReports[id]?.vitals.busyKeys ?? [] : []
    }
}

extension BusyRateLimitKeyStats: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let limit = try reader.readString("limit", limit: BusyRateLimitKeyStats.Limit.textBytes)
        // Each invalid UTF-8 byte in the rate limit key has become a three-byte replacement character, so allow three
        // times the length.
        let subject = try reader.readString("limited key", limit: 3 * BusyRateLimitKeyStats.Limit.textBytes)
        self.init(limit: limit, subject: subject, requests: try reader.read(), refused: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(limit)
        writer.write(subject)
        writer.write(requests)
        writer.write(refused)
    }
}
