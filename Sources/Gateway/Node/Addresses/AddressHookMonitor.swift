import Admin
import Model
import Posix
import VirtualIP

/// Reports that a program which has to run when this node takes an address is missing. Confined to the control thread.
struct AddressHookMonitor {
    private static let subjectPrefix: String = "hook "
    private static let interval: Nanoseconds = .seconds(3)
    private static let maxScriptBytes: Int = 64 << 10

    private let paths: [String]
    /// The condition is never shared, because a failover does harm even if all nodes lack the hook.
    private let name: String
    private let reader: BackgroundReader<[ClusterProblem]> = BackgroundReader()
    private var problems: [ClusterProblem] = []

    init?(_ node: NodeConfiguration) {
        var paths: [String] = node.addressHook.map { [$0.path] } ?? []
        if case .exec(let settings) = node.virtualAddress { paths.append(settings.command) }
        if paths.isEmpty { return nil }
        self.paths = paths
        name = node.node.name
    }

    mutating func update(_ report: LocalNodeVitals, isHolder: Bool) {
        let found: [ClusterProblem]? = reader.poll(every: Self.interval) { [paths] in paths.compactMap(Self.problem) }
        problems = found ?? problems
        var impairment: NodeImpairment = NodeImpairment(
            .missingHook, count: problems.count, subject: name, command: problems.first?.command ?? "")
        // A holder cannot take further addresses either, but a move would not help its present clients.
        if isHolder { impairment.rule.rank = nil }
        report.update { report in
            report.impairments.set(impairment)
            report.problems.replace(Self.subjectPrefix, with: problems)
        }
    }

    private static func problem(with path: String) -> ClusterProblem? {
        do throws(SystemError) {
            try requireExecutable(path)
            if let interpreter = interpreter(of: path) { try requireExecutable(interpreter) }
            return nil
        } catch {
            return ClusterProblem(
                subjectPrefix + path, .degraded, summary: "the hook \(path) cannot start: \(error)",
                effect: "this hook will fail at the next move of an address",
                command: "namei -l \(shellQuoted(path))", since: .now())
        }
    }

    private static func interpreter(of path: String) -> String? {
        guard let script = try? readFile(path, limit: maxScriptBytes), script.starts(with: "#!".utf8) else {
            return nil
        }
        let line: ArraySlice<UInt8> = script.dropFirst(2).prefix { $0 != UInt8(ascii: "\n") }
        return line.split(whereSeparator: " \t".utf8.contains).first.map { String(decoding: $0, as: UTF8.self) }
    }
}
