/// Decides whether a thread is in an endless loop. Only processor time counts, so a thread that is idle, paused or
/// starved never is.
public struct SpinDetector: Sendable {
    /// A virtual machine's pause can be charged to the thread that was running, so no single sample may decide.
    private static let minSamples: UInt64 = 10

    private let limit: Nanoseconds
    private var lastCPUTime: Nanoseconds = .zero
    private var spentWithoutProgress: Nanoseconds = .zero

    public init(limit: Nanoseconds) { self.limit = limit }

    public var isSpinning: Bool { spentWithoutProgress >= limit }

    public mutating func sample(cpuTime: Nanoseconds, hasProgressed: Bool) {
        let spent: Nanoseconds = min(cpuTime - lastCPUTime, limit / Self.minSamples)
        spentWithoutProgress = hasProgressed ? .zero : spentWithoutProgress + spent
        lastCPUTime = cpuTime
    }
}
