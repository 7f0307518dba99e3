/// The cluster's rates over the last five minutes, second by second, and over the last hour in coarser points.
package struct TrafficHistory: Sendable {
    private static let maxRecentPoints = 300
    private static let samplesPerHourPoint = 10
    private static let maxHourPoints = 360

    /// One point per sample, oldest first.
    package private(set) var recent: [LiveDocument.Point] = []
    /// The means of ten samples each, oldest first.
    package private(set) var hour: [LiveDocument.Point] = []
    private var samplesSinceHourPoint = 0

    package init() {}

    package mutating func append(_ point: LiveDocument.Point) {
        if recent.count == Self.maxRecentPoints { recent.removeFirst() }
        recent.append(point)
        samplesSinceHourPoint += 1
        guard samplesSinceHourPoint == Self.samplesPerHourPoint else { return }
        samplesSinceHourPoint = 0
        if hour.count == Self.maxHourPoints { hour.removeFirst() }
        let rates = recent.suffix(Self.samplesPerHourPoint).map(\.rates)
        hour.append(LiveDocument.Point(at: point.at, rates: Self.mean(of: rates)))
    }

    /// Returns the mean of the rates. Latencies are averaged over the samples that have them.
    private static func mean(of samples: [LiveDocument.Rates]) -> LiveDocument.Rates {
        func mean(_ value: (LiveDocument.Rates) -> Double?) -> Double? {
            let values = samples.compactMap(value)
            return values.isEmpty ? nil : (values.reduce(0, +) / Double(values.count) * 1000).rounded() / 1000
        }
        return LiveDocument.Rates(
            requestsPerSecond: mean { $0.requestsPerSecond } ?? 0, errorsPerSecond: mean { $0.errorsPerSecond } ?? 0,
            retriesPerSecond: mean { $0.retriesPerSecond } ?? 0, p50Milliseconds: mean { $0.p50Milliseconds },
            p90Milliseconds: mean { $0.p90Milliseconds }, p99Milliseconds: mean { $0.p99Milliseconds },
            clientErrorsPerSecond: mean { $0.clientErrorsPerSecond }, refusedPerSecond: mean { $0.refusedPerSecond },
            responsesPerSecond: mean { $0.responsesPerSecond })
    }
}
