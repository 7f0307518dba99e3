import Admin
import Model
import Posix
import Proxy

/// Names the files that this node has to do without. Confined to the control thread.
struct UnavailableFileMonitor {
    private static let subjectPrefix = "unavailable file "

    private let workers: WorkerPool
    private let report: LocalNodeVitals
    private var reported: [String] = []

    init(_ workers: WorkerPool, _ report: LocalNodeVitals) {
        self.workers = workers
        self.report = report
    }

    mutating func update() {
        var problems = FileDeadline.overduePaths.map { path in
            ClusterProblem(
                Self.subjectPrefix + path, .warning, summary: "the file system of \(path) does not respond",
                effect: "what this node has loaded from there stays in use, but changes and programs there do not work",
                command: "dmesg | tail", since: .now())
        }
        if let error = workers.accessLogFailure {
            problems.append(
                ClusterProblem(
                    Self.subjectPrefix + "accessLog", .warning,
                    summary: "cannot write the access log: \(error); \(error.hint)",
                    effect: "requests are served, but their lines are dropped once the queue is full", since: .now()))
        }
        let summaries = problems.map(\.summary)
        guard summaries != reported else { return }
        for summary in summaries where !reported.contains(summary) { Log.warning("files: \(summary)") }
        reported = summaries
        report.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
    }
}
