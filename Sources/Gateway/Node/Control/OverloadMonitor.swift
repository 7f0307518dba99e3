import Admin
import Model
import Posix
import Proxy

/// Reclaims memory, and reports the node's load and what it sheds. Confined to the control thread.
struct OverloadMonitor {
    private static let interval: Nanoseconds = .seconds(2)

    private let workers: WorkerPool
    private let report: LocalNodeVitals
    /// The number of processors that the workers can keep busy.
    private let processors: Double
    private var problems: OverloadProblems = OverloadProblems()
    private var loggedEffects: Set<String> = []
    private var lastSample: (time: Instant, cpuTime: Nanoseconds) = (.zero, .zero)

    init(_ workers: WorkerPool, _ report: LocalNodeVitals) {
        self.workers = workers
        self.report = report
        processors = min(
            Double(min(workers.count, processorCount())), MachineResources.current.processorQuota ?? .infinity)
    }

    mutating func update() {
        let now: Instant = .now()
        workers.overload.reclaimMemory(at: now)
        guard now >= lastSample.time + Self.interval else { return }
        let cpuTime: Nanoseconds = CPUTime.ofProcess
        let busyShare: Double = (cpuTime - lastSample.cpuTime).seconds / (now - lastSample.time).seconds / processors
        lastSample = (now, cpuTime)

        let statistics: ProxyStatistics = workers.statistics
        let current: [ClusterProblem] = problems.update(statistics.overload, at: now, wallTime: .now())
        report.update { report in
            report.load = NodeLoad(statistics, busyShare: busyShare)
            report.problems.replace(OverloadProblems.subjectPrefix, with: current)
        }
        log(current)
    }

    private mutating func log(_ current: [ClusterProblem]) {
        for problem in current where loggedEffects.insert(problem.effect).inserted {
            Log.warning("overload: \(problem.summary); \(problem.effect)")
        }
        guard current.isEmpty, !loggedEffects.isEmpty else { return }
        loggedEffects = []
        Log.info("overload: this node no longer sheds load")
    }
}
