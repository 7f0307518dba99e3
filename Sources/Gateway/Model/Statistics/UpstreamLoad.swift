import Posix

/// The load that clients offer to an upstream, on one node or on all. Rates are per second.
package struct UpstreamLoad: Equatable, Sendable {
    package var active: Int
    package var waiting: Int
    package var successRate: Int
    /// The rate of requests that found no backend, or none with room for them.
    package var refusalRate: Int
    /// The rate of requests that ended with a 5xx status or without a response, including the refused ones.
    package var failureRate: Int
    /// The 90th percentile of the response time, or nil if no response ended.
    package var latency: Nanoseconds?

    package init(
        active: Int = 0, waiting: Int = 0, successRate: Int = 0, refusalRate: Int = 0, failureRate: Int = 0,
        latency: Nanoseconds? = nil
    ) {
        self.active = active
        self.waiting = waiting
        self.successRate = successRate
        self.refusalRate = refusalRate
        self.failureRate = failureRate
        self.latency = latency
    }

    /// Sums the loads of several nodes. Each node's latency counts in proportion to its requests.
    package init(sumOf loads: [UpstreamLoad]) {
        self.init()
        var (weightedLatency, totalWeight) = (0.0, 0.0)
        for load in loads {
            active += load.active
            waiting += load.waiting
            successRate += load.successRate
            refusalRate += load.refusalRate
            failureRate += load.failureRate
            guard let latency = load.latency else { continue }
            let weight = Double(max(load.requestRate, 1))
            weightedLatency += Double(latency.count) * weight
            totalWeight += weight
        }
        if totalWeight > 0 { latency = Nanoseconds(UInt64(weightedLatency / totalWeight)) }
    }

    package var isIdle: Bool { self == UpstreamLoad() }
    package var requestRate: Int { successRate + failureRate }

    /// The number of refused requests for each successful one.
    package var refusalRatio: Double { Double(refusalRate) / Double(max(successRate, 1)) }

    /// The number of requests that would be in flight if the refused ones stayed as long as the admitted ones.
    package var concurrency: Double { Double(active) * (1 + refusalRatio) + Double(waiting) }

    /// Rounds up, so that a single request is never lost.
    package static func rate(of count: UInt64, in span: Nanoseconds) -> Int {
        Int(min((Double(count) / span.seconds).rounded(.up), Double(UInt32.max)))
    }
}

extension UpstreamLoad: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        active = Int(try reader.read(UInt32.self))
        waiting = Int(try reader.read(UInt32.self))
        successRate = Int(try reader.read(UInt32.self))
        refusalRate = Int(try reader.read(UInt32.self))
        failureRate = Int(try reader.read(UInt32.self))
        let microseconds = UInt64(try reader.read(UInt32.self))
        latency = microseconds == 0 ? nil : .microseconds(microseconds)
    }

    package func write(to writer: inout BinaryWriter) {
        for count in [active, waiting, successRate, refusalRate, failureRate] { writer.write(UInt32(clamping: count)) }
        writer.write(UInt32(clamping: (latency?.count ?? 0) / 1000))
    }
}
