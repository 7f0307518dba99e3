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
        /// The stage of the node's budget. Caches and compressors follow only this, because they hold no TCP memory.
        var memoryStage: OverloadStage = .normal
        var tcpBytes: Int = 0
        var tcpLimitBytes: Int = 0
        var tcpStage: OverloadStage = .normal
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
    private let tcpMemoryLimit: @Sendable () -> TCPMemoryLimit
    private let machineSockets: MemoryGauge = .machineSockets()
    private let state: WorkerLock<State>

    init(_ options: DataPlaneOptions, workers: [WorkerHandle]) {
        budget = options.budget
        cache = options.cache
        files = options.files
        residentBytes = options.residentBytes
        tcpMemoryLimit = options.tcpMemoryLimit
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
        let (machineBytes, tcpLimit): (Int?, TCPMemoryLimit) = (machineSockets.bytes, tcpMemoryLimit())
        return state.withLock { state in
            state.reading = evaluate(
                &state, baseBytes: baseBytes + state.replacedBytes, machineBytes: machineBytes, tcpLimit, at: now)
            return state.reading
        }
    }

    private func evaluate(
        _ state: inout State, baseBytes: Int, machineBytes: Int?, _ tcpLimit: TCPMemoryLimit, at now: Instant
    ) -> Reading {
        var reading: Reading = Reading()
        let cachedBytes: Int = cache.byteCount
        let upperBound: Int = machineBytes ?? budget.bytes
        reading.isUrgent = state.policy.isShort(
            usedBytes: baseBytes + upperBound, cachedBytes: cachedBytes, tcpBytes: upperBound,
            tcpLimitBytes: tcpLimit.bytes)
        reading.needsSurveys = reading.isUrgent || upperBound > budget.bytes / 100
        var totals: MemorySurvey.Totals = MemorySurvey.Totals()
        for survey in state.surveys { totals.add(survey) }
        reading.usedBytes = baseBytes + totals.kernelBytes
        reading.tcpBytes = tcpLimit.usedBytes(ofMachine: machineBytes, ofProcess: totals.queuedBytes)
        reading.tcpLimitBytes = tcpLimit.bytes
        let memory: OverloadDecision = state.policy.decide(
            usedBytes: reading.usedBytes, cachedBytes: cachedBytes, holdings: totals.holdings, at: now)
        let tcp: OverloadDecision = state.policy.decide(
            tcpBytes: reading.tcpBytes, limitBytes: tcpLimit.bytes, holdings: totals.queueHoldings, at: now)
        (reading.decision, reading.memoryStage, reading.tcpStage) = (memory.merging(tcp: tcp), memory.stage, tcp.stage)
        // The next reading comes before a link of 10 GB/s could fill the rest of the budget. For TCP memory 1 GB/s is
        // assumed, because exceeding it only stalls transfers until that reading.
        let fillTime: Nanoseconds = Nanoseconds(
            UInt64(max(min((budget.bytes - reading.usedBytes) / 10, tcpLimit.bytes - reading.tcpBytes), 0)))
        reading.validUntil = now + min(max(fillTime, .milliseconds(5)), .seconds(1))
        return reading
    }

    /// Resizes the caches for the current stage, and returns free memory to the kernel. Call this periodically.
    package func reclaimMemory(at now: Instant) {
        let isShrinking: Bool = reading(at: now).memoryStage >= .shrinking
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
