import Gateway
import Posix

package enum ValidateCommand {
    package struct ValidationResult: Sendable {
        /// The errors that make the file unusable, one line each.
        package var problems: [String]
        /// Warnings about settings that are valid but probably unintended.
        package var advice: [String]
        /// A one-line description of the file, printed if the file is valid.
        package var summary: String
    }

    static func run(_ files: [String]) throws(CommandError) -> ExitCode {
        var problems: [String] = []
        for file in files {
            do throws(CommandError) {
                let finding = examine(try FileIO.readConfiguration(file), file: file) { path throws(CommandError) in
                    try FileIO.readConfiguration(path, allowsPipes: false)
                }
                for line in finding.advice { Terminal.note("\(file): \(line)") }
                if finding.problems.isEmpty { Terminal.write("\(file): \(finding.summary)\n") }
                problems += finding.problems
            } catch {
                problems += error.lines
            }
        }
        if problems.isEmpty { return .success }
        throw CommandError(.failure, lines: problems)
    }

    /// Detects the kind of configuration file and validates it. A node file is also checked against the gateway file
    /// that it names, which `readGatewayFile` loads.
    package static func examine(
        _ bytes: [UInt8], file: String, readOther: (String) throws(CommandError) -> [UInt8]
    ) -> ValidationResult {
        do throws(ConfigurationProblems) {
            guard ConfigurationFileKind(of: bytes) == .node else {
                let gateway = try GatewayConfiguration.read(bytes, file: file)
                let findings = gateway.certificateFindings()
                let problems =
                    gateway.misreadPaths(in: bytes, file: file).map(\.description)
                    + findings.problems.map { "\(file): \($0)" }
                let summary =
                    "valid gateway file: \(count(gateway.listeners, "listener")), "
                    + "\(count(gateway.routes, "route")), \(count(gateway.upstreams, "upstream"))"
                return ValidationResult(
                    problems: problems,
                    advice: findings.warnings + gateway.unreachableRoutes + gateway.limitsByRemovedHeaders,
                    summary: summary)
            }
            let node = try NodeConfiguration.read(bytes, file: file)
            let summary = "valid node file: node \(node.node.id) (\(node.node.name)) of \(count(node.peers, "peer"))"
            let (conflicts, warnings) = try compare(node, readOther: readOther)
            let problems = (node.certificateProblem.map { [$0] } ?? []) + conflicts
            return ValidationResult(
                problems: problems.map { "\(file): \($0)" }, advice: node.advice + warnings, summary: summary)
        } catch {
            return ValidationResult(problems: error.problems.map(\.description), advice: [], summary: "")
        }
    }

    /// Checks a node file against the gateway file that it names. A missing gateway file is not an error, because that
    /// file only seeds the first configuration.
    private static func compare(
        _ node: NodeConfiguration, readOther: (String) throws(CommandError) -> [UInt8]
    ) throws(ConfigurationProblems) -> (conflicts: [String], warnings: [String]) {
        guard let file = node.gatewayFile, let bytes = try? readOther(file) else { return ([], []) }
        let gateway = try GatewayConfiguration.read(bytes, file: file)
        let findings = gateway.certificateFindings()
        return (node.conflicts(with: gateway) + findings.problems, findings.warnings)
    }

    private static func count(_ elements: [some Any], _ noun: String) -> String {
        counted(elements.count, noun)
    }
}
