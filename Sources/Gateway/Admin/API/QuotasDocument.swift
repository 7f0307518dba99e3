import Model
import Posix

/// The response body of `GET /v1/quotas`: what consumers have used of the quotas that count by consumer.
package struct QuotasDocument: Codable, Sendable {
    package struct Entry: Codable, Sendable {
        package var consumer: String
        package var limit: String
        package var used: Int
        /// The number of requests that the quota allows in each period.
        package var requests: Int
        package var resetsAt: String
    }

    static let maxEntries: Int = 1000

    /// The fullest quotas come first.
    package var quotas: [Entry]

    /// - Parameter name: The consumer whose quotas to list, or nil for those that stored consumers have begun to use.
    init(
        of name: String?, among consumers: APIConsumers, _ limits: [RateLimit],
        usage: (_ consumer: String, _ quota: RateLimit) -> QuotaUsage
    ) {
        var entries: [Entry] = []
        for quota in limits.filter(\.isConsumerQuota) {
            for consumer in name.map({ [$0] }) ?? consumers.entries.map(\.key) {
                let current = usage(consumer, quota)
                guard
                    current.used > 0
                        || name != nil && quota.applies(to: consumer, in: consumers.entries[consumer]?.groups ?? [])
                else { continue }
                entries.append(
                    Entry(
                        consumer: consumer, limit: quota.name, used: current.used, requests: quota.rate?.requests ?? 0,
                        resetsAt: current.resetsAt.description))
            }
        }
        entries = entries.sorted {
            ($1.used * $0.requests, $0.consumer, $0.limit) < ($0.used * $1.requests, $1.consumer, $1.limit)
        }
        quotas = Array(entries.prefix(Self.maxEntries))
    }
}

/// The request body of `POST /v1/quotas/reset`.
package struct QuotaResetDocument: Codable, Sendable {
    package var consumer: String
    package var limit: String

    package init(consumer: String, limit: String) { (self.consumer, self.limit) = (consumer, limit) }
}

package struct QuotaUsage: Sendable {
    package let used: Int
    package let resetsAt: WallTime

    package init(used: Int, resetsAt: WallTime) { (self.used, self.resetsAt) = (used, resetsAt) }
}
