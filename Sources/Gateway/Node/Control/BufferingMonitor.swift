import Admin
import Model
import Posix
import Proxy
import VirtualIP

/// Reports a problem while buffered bodies cannot be written to disk. Confined to the control thread.
struct BufferingMonitor {
    private let storage: BufferStorage
    private let vitals: LocalNodeVitals
    private var isInUse = false
    private var nextCheck = Instant.zero
    private var reportedSummary: String?

    init(_ storage: BufferStorage, _ vitals: LocalNodeVitals) {
        self.storage = storage
        self.vitals = vitals
    }

    mutating func adopt(_ configuration: GatewayConfiguration) {
        isInUse =
            configuration.routesByFile.contains(where: \.usesBuffering)
            || configuration.upstreams.contains { $0.version == .fastcgi }
    }

    mutating func update() {
        let now = Instant.now()
        if isInUse, now >= nextCheck {
            storage.check()
            nextCheck = now + BufferStorage.checkInterval
        }
        let problem = storage.problem(at: now)
        let cannotBuffer = isInUse && storage.hasDiskFailed(at: now)
        // A node whose routes have not asked for buffering needs no disk, so its failure is only logged.
        let problems = isInUse ? problem.map { [$0] } ?? [] : []
        vitals.record(
            .cannotBuffer, count: cannotBuffer ? 1 : 0, problems: problems,
            replacing: ClusterProblem.bufferingSubject)
        guard problem?.summary != reportedSummary else { return }
        reportedSummary = problem?.summary
        if let problem { Log.warning("buffering: \(problem.summary)") }
    }
}
