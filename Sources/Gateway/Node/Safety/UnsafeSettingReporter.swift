import Admin
import Configuration
import Model
import Posix

/// Reports one problem for each file in force that has unsafe settings. Confined to the control thread.
package struct UnsafeSettingReporter {
    private static let subjectPrefix: String = "unsafe "

    private let node: NodeConfiguration
    private let report: LocalNodeVitals
    private var problems: [String: ClusterProblem] = [:]
    private var severity: ClusterProblem.Severity = .warning

    package init(_ node: NodeConfiguration, _ report: LocalNodeVitals) {
        self.node = node
        self.report = report
    }

    package mutating func adopt(_ files: AssembledConfiguration) {
        problems = problems.filter { name, _ in files[name] != nil }
        for name in files.parsedFiles {
            problems[name] = Self.problem(of: name, files.unsafeSettings(of: name, on: node))
        }
        publish()
    }

    /// A rolling upgrade waits for a healthy cluster, and a correction may need keys that older members cannot read.
    package mutating func adopt(isUpgrading: Bool) {
        let due: ClusterProblem.Severity = isUpgrading ? .warning : .degraded
        guard due != severity else { return }
        severity = due
        publish()
    }

    private func publish() {
        var current: [ClusterProblem] = problems.values.sorted { $0.subject < $1.subject }
        for index in current.indices { current[index].severity = severity }
        report.update { $0.problems.replace(Self.subjectPrefix, with: current) }
    }

    private static func problem(of name: String, _ settings: [UnsafeSetting]) -> ClusterProblem? {
        guard let first = settings.first?.problem else { return nil }
        let (file, option): (String, String) =
            name == PartName.main ? ("the gateway file", "") : ("part \(name)", " --part \(name)")
        let others: String = settings.count > 1 ? " (and \(settings.count - 1) more)" : ""
        let summary: String = "\(file) is unsafe in line \(first.line): \(first.message)\(others)"
        Log.warning("config: \(summary); \(first.hint)")
        return ClusterProblem(
            subjectPrefix + name, .degraded, summary: summary, effect: "it is served as it stands; \(first.hint)",
            command: "gwnode config edit\(option)", since: .now())
    }
}
