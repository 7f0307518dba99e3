import Admin
import Model
import Posix
import Proxy
import Synchronization
import VirtualIP

/// Checks the roots of the routes that serve files, and reports those that this node cannot serve. Confined to the
/// control thread, which leaves the checks to a disk thread because a file system can hang.
final class FileRootMonitor {
    private enum Check {
        case idle
        case running(root: String, since: Instant)
        case finished([ClusterProblem])
    }

    private final class SharedCheck: Sendable {
        let state = Lock(Check.idle)
    }

    private static let subjectPrefix = "files "
    private static let interval = Nanoseconds.seconds(1)
    /// A check that takes longer than this is a problem itself.
    private static let timeout = Nanoseconds.seconds(10)

    private let workers: WorkerPool
    private let report: LocalNodeVitals
    private let check = SharedCheck()
    /// The fallbacks of the routes, by root.
    private var roots: [String: Set<String>] = [:]
    private var nextCheck = Instant.zero
    private var reported: Set<String> = []

    init(_ workers: WorkerPool, _ report: LocalNodeVitals) {
        self.workers = workers
        self.report = report
    }

    func adopt(_ configuration: GatewayConfiguration) {
        roots = configuration.fileRoots
        nextCheck = .zero
    }

    /// Call periodically.
    func update(at now: Instant = .now()) {
        switch check.state.withLock({ $0 }) {
        case .idle:
            if roots.isEmpty { return publish([]) }
            if now >= nextCheck { startCheck(at: now) }
        case .running(let root, let since):
            guard now >= since + Self.timeout else { return }
            let summary = "the disk does not respond to a check of \(root)"
            let effect = "requests for files on this node wait, and then get 503"
            publish(
                roots.isEmpty ? [] : [Self.problem(root, summary: summary, effect: effect, command: "dmesg | tail")])
        case .finished(let problems):
            check.state.withLock { $0 = .idle }
            publish(problems)
        }
    }

    private func startCheck(at now: Instant) {
        let roots = roots.sorted { $0.key < $1.key }
        // Each root takes dozens of system calls, so thousands of them are checked less often.
        nextCheck = now + max(Self.interval, .milliseconds(10 * UInt64(roots.count)))
        check.state.withLock { $0 = .running(root: roots[0].key, since: now) }
        let isSubmitted = workers.disk.submit { [check, store = workers.files] in
            let problems = roots.compactMap { root, fallbacks in
                check.state.withLock { $0 = .running(root: root, since: .now()) }
                return store.problem(withRoot: root, fallbacks: fallbacks.sorted()).map { Self.describe($0, of: root) }
            }
            check.state.withLock { $0 = .finished(problems) }
        }
        if !isSubmitted { check.state.withLock { $0 = .idle } }
    }

    private func publish(_ problems: [ClusterProblem]) {
        let summaries = Set(problems.map(\.summary))
        guard summaries != reported else { return }
        for summary in summaries.subtracting(reported).sorted() { Log.warning("files: \(summary)") }
        reported = summaries
        report.record(.missingFileRoot, problems: problems, replacing: Self.subjectPrefix)
    }

    private static func describe(_ found: FileRootProblem, of root: String) -> ClusterProblem {
        switch found {
        case .root(let error):
            problem(
                root, summary: "cannot serve files from \(root): \(error)",
                effect: "requests for these files get 503 from this node", command: listing(of: root))
        case .fallback(let name, let reason):
            problem(
                root, summary: "cannot serve the fallback \(root)/\(name): \(reason)",
                effect: "pages without a file of their own get an error from this node",
                command: listing(of: "\(root)/\(name)"))
        }
    }

    /// A command that shows the owner, mode and link target of each component of a path.
    private static func listing(of path: String) -> String {
        "namei -l '\(path.split(separator: "'", omittingEmptySubsequences: false).joined(separator: "'\\''"))'"
    }

    private static func problem(_ root: String, summary: String, effect: String, command: String) -> ClusterProblem {
        ClusterProblem(
            subjectPrefix + root, .degraded, summary: summary, effect: effect, command: command, since: .now())
    }
}
