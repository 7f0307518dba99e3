import Posix

/// A node's clock, which starts at an arbitrary offset and drifts by up to 1 %. True time is measured in nanoseconds
/// since the start of the simulation.
struct SimulatedClock {
    private static let million: UInt64 = 1_000_000

    private let start: UInt64
    /// The local nanoseconds that pass per million true nanoseconds.
    private let rate: UInt64

    init(start: UInt64, driftPartsPerMillion drift: Int) {
        self.start = start
        rate = UInt64(Int(Self.million) + drift)
    }

    func instant(at time: UInt64) -> Instant { Instant(nanoseconds: start + time * rate / Self.million) }

    /// Returns the earliest true time at which this clock shows `instant`.
    func time(of instant: Instant) -> UInt64 {
        guard instant.nanoseconds > start else { return 0 }
        let local = instant.nanoseconds - start
        let (product, overflow) = local.multipliedReportingOverflow(by: Self.million)
        return overflow ? .max : (product + rate - 1) / rate
    }
}
