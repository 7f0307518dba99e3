import Model
import Posix

/// Adds up `RequestTallies` for the metrics, under a bounded number of labels.
package struct TrafficTotals: Sendable {
    package struct Consumer: Equatable, Sendable {
        /// The number of final responses by status class, from 1xx to 5xx.
        package var responses: [UInt64] = [0, 0, 0, 0, 0]
        package var refused: UInt64 = 0
    }

    package static let maxConsumers = 1000
    package static let maxRouteErrors = 2000
    /// The label of all identities that are not stored. They are often e-mail addresses, and there is no end to them.
    package static let externalName = "(external)"

    private var consumerSeries = BoundedSeries<String, Consumer>(limit: maxConsumers, zero: Consumer())
    private var errorSeries = BoundedSeries<RequestTallies.RouteError, UInt64>(limit: maxRouteErrors, zero: 0)

    package init() {}

    package var consumers: [String: Consumer] { consumerSeries.values }
    package var routeErrors: [RequestTallies.RouteError: UInt64] { errorSeries.values }

    package mutating func add(_ tallies: RequestTallies, at now: Instant) {
        for requests in tallies.consumers where requests.statusClass > 0 {
            let name = requests.isStored ? requests.name : Self.externalName
            consumerSeries.update(name, or: RequestTallies.otherName, at: now) { consumer in
                consumer.responses[requests.statusClass - 1] += UInt64(requests.count)
                if requests.isRefused { consumer.refused += UInt64(requests.count) }
            }
        }
        for (error, count) in tallies.routeErrors {
            var other = error
            other.route = RequestTallies.otherName
            errorSeries.update(error, or: other, at: now) { $0 += UInt64(count) }
        }
    }
}

/// Counters by label. When there are too many, those that have been idle for an hour make room.
private struct BoundedSeries<Label: Hashable & Sendable, Value: Sendable>: Sendable {
    private let limit: Int
    private let zero: Value
    private var entries: [Label: (value: Value, updatedAt: Instant)] = [:]
    private var nextSweep = Instant.zero

    init(limit: Int, zero: Value) {
        self.limit = limit
        self.zero = zero
    }

    var values: [Label: Value] { entries.mapValues(\.value) }

    mutating func update(_ label: Label, or overflow: Label, at now: Instant, _ change: (inout Value) -> Void) {
        let isNew = entries[label] == nil
        if isNew, entries.count >= limit, now >= nextSweep {
            nextSweep = now + .seconds(60)
            entries = entries.filter { now - $0.value.updatedAt < .seconds(3600) }
        }
        let label = isNew && entries.count >= limit ? overflow : label
        var value = entries[label]?.value ?? zero
        change(&value)
        entries[label] = (value, now)
    }
}
