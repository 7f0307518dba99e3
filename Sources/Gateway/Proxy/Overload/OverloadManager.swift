import CLinux
import Model
import Posix

/// Measures a node's memory and applies `OverloadPolicy` to it.
///
/// It has no thread, which a busy machine could starve. The workers that take the memory ask it for decisions.
package final class OverloadManager: Sendable {
    struct Reading: Sendable {
        var decision: OverloadDecision = OverloadDecision()
        var usedBytes: Int = 0
        /// False while all TCP sockets of the machine together hold too little to matter.
        var needsSurveys: Bool = false
        /// Whether the first stage would be reached if all those sockets were this node's.
        var isUrgent: Bool = false
        var validUntil: Instant = .zero
    }

    private struct State {
        var policy: OverloadPolicy
        var surveys: [MemorySurvey.Totals]
        var reading: Reading = Reading()
        var replacedBytes: Int = 0
        var trimmedAt: Instant = .zero
    }

    let budget: MemoryBudget
    private let cache: ResponseCache
    private let files: FileStore
    private let workers: [WorkerHandle]
    private let residentBytes: @Sendable () -> Int
    private let machineSockets: MemoryGauge = .machineSockets()
    private let state: WorkerLock<State>

    init(_ options: DataPlaneOptions, workers: [WorkerHandle]) {
        budget = options.budget
        cache = options.cache
        files = options.files
        residentBytes = options.residentBytes
        self.workers = workers
        state = WorkerLock(State(policy: OverloadPolicy(budget), surveys: workers.map { _ in MemorySurvey.Totals() }))
    }

    var lastReading: Reading { state.withLock { $0.reading } }

    func record(_ totals: MemorySurvey.Totals, ofWorker index: Int) {
        state.withLock { state in
            state.surveys[index] = totals
            state.reading.validUntil = .zero
        }
    }

    func reading(at now: Instant) -> Reading {
        let last: Reading = lastReading
        if now < last.validUntil { return last }
        let sockets: Int = workers.reduce(0) { $0 + $1.counters.pointee.openSockets }
        let baseBytes: Int = residentBytes() + sockets * MemorySurvey.socketBytes
        let machineBytes: Int = machineSockets.bytes ?? budget.bytes
        return state.withLock { state in
            state.reading = evaluate(
                &state, baseBytes: baseBytes + state.replacedBytes, machineBytes: machineBytes, at: now)
            return state.reading
        }
    }

    private func evaluate(_ state: inout State, baseBytes: Int, machineBytes: Int, at now: Instant) -> Reading {
        var reading: Reading = Reading()
        let cachedBytes: Int = cache.byteCount
        reading.isUrgent = baseBytes + machineBytes >= state.policy.threshold(of: .shrinking, cachedBytes: cachedBytes)
        reading.needsSurveys = reading.isUrgent || machineBytes > budget.bytes / 100
        reading.usedBytes = state.surveys.reduce(baseBytes) { $0 + $1.kernelBytes }
        var holdings: [WorkClass: Int] = [:]
        for survey in state.surveys where !survey.holdings.isEmpty {
            holdings.merge(survey.holdings, uniquingKeysWith: +)
        }
        reading.decision = state.policy.decide(
            usedBytes: reading.usedBytes, cachedBytes: cachedBytes, holdings: holdings, at: now)
        // The next reading comes before a link of 10 GB/s could fill the rest of the budget.
        let fillTime: Nanoseconds = Nanoseconds(UInt64(max(budget.bytes - reading.usedBytes, 0)) / 10)
        reading.validUntil = now + min(max(fillTime, .milliseconds(5)), .seconds(1))
        return reading
    }

    /// Resizes the caches for the current stage, and returns free memory to the kernel. Call this periodically.
    package func reclaimMemory(at now: Instant) {
        let isShrinking: Bool = reading(at: now).decision.stage >= .shrinking
        cache.setLimit(isShrinking ? budget.shrunkCacheBytes : cache.capacityBytes)
        if isShrinking { files.shrink() }
        trimHeap(unlessWithin: isShrinking ? .milliseconds(200) : .seconds(5), at: now)
    }

    package func setMemoryOfReplacedProcesses(_ bytes: Int) { state.withLock { $0.replacedBytes = bytes } }

    /// Frees a part of the caches of a replaced process, and returns the memory that will stay. Call this periodically.
    package func windDown(at now: Instant) -> Int {
        cache.setLimit(max(cache.byteCount - (16 << 20), 0))
        files.shrink()
        trimHeap(unlessWithin: .milliseconds(200), at: now)
        // The new process counts the program and its libraries already.
        return max(reading(at: now).usedBytes - cache.byteCount - (MemoryGauge.shared().bytes ?? 0), 0)
    }

    /// glibc keeps freed blocks resident, where they would count against the budget.
    func trimHeap(unlessWithin interval: Nanoseconds, at now: Instant) {
        let isDue: Bool = state.withLock { state in
            guard now >= state.trimmedAt + interval else { return false }
            state.trimmedAt = now
            return true
        }
        if isDue { clinux_trim_heap() }
    }
}
