import Configuration
import Model
import Posix
import Proxy

package enum ValidateCommand {
    package struct ValidationResult: Sendable {
        /// The errors that make the file unusable, one line each.
        package var problems: [String]
        /// Warnings about settings that are valid but probably unintended.
        package var warnings: [String]
        /// A one-line description of the file, printed if the file is valid.
        package var summary: String
    }

    static func run(_ files: [String]) throws(CommandError) -> ExitCode {
        var problems: [String] = []
        for file in files {
            do throws(CommandError) {
                let result = validate(try CommandLineFileIO.readConfiguration(file), file: file) {
                    path throws(CommandError) in
                    try CommandLineFileIO.readConfiguration(path, allowsPipes: false)
                }
                for line in result.warnings { Terminal.writeNotice("\(file): \(line)") }
                if result.problems.isEmpty { Terminal.write("\(file): \(result.summary)\n") }
                problems += result.problems
            } catch {
                problems += error.lines
            }
        }
        if problems.isEmpty { return .success }
        throw CommandError(.failure, lines: problems)
    }

    /// Detects the kind of configuration file and validates it. A node file is also checked against the gateway file
    /// that it names, which `readGatewayFile` loads.
    package static func validate(
        _ bytes: [UInt8], file: String, readGatewayFile: (String) throws(CommandError) -> [UInt8]
    ) -> ValidationResult {
        do throws(ConfigurationProblems) {
            guard NodeOrGatewayFileKind(of: bytes) == .node else {
                let loaded = try GatewayConfiguration.load(bytes, file: file, as: .new)
                let gateway = loaded.value
                let findings = gateway.certificateDiagnostics()
                let problems =
                    gateway.patternLikePathProblems(in: bytes, file: file).map(\.description)
                    + findings.problems.map { "\(file): \($0)" }
                let summary =
                    "valid gateway file: \(count(gateway.listeners, "listener")), "
                    + "\(count(gateway.routes, "route")), \(count(gateway.upstreams, "upstream"))"
                return ValidationResult(
                    problems: problems,
                    warnings: loaded.warnings.map(\.descriptionWithinFile) + findings.warnings
                        + gateway.unreachableRouteWarnings
                        + gateway.strippedRateLimitHeaderWarnings,
                    summary: summary)
            }
            let node = try NodeConfiguration.read(bytes, file: file)
            let group = node.peers.isEmpty ? "cluster \(node.cluster)" : count(node.peers, "peer")
            let summary = "valid node file: node \(node.node.id) (\(node.node.name)) of \(group)"
            let (conflicts, warnings) = try checkAgainstGatewayFile(node, readGatewayFile: readGatewayFile)
            let problems = (node.certificateProblem.map { [$0] } ?? []) + conflicts
            return ValidationResult(
                problems: problems.map { "\(file): \($0)" }, warnings: node.warnings + warnings, summary: summary)
        } catch {
            return ValidationResult(problems: error.problems.map(\.description), warnings: [], summary: "")
        }
    }

    /// Checks a node file against the gateway file that it names. A missing gateway file is not an error, because that
    /// file only seeds the first configuration.
    private static func checkAgainstGatewayFile(
        _ node: NodeConfiguration, readGatewayFile: (String) throws(CommandError) -> [UInt8]
    ) throws(ConfigurationProblems) -> (conflicts: [String], warnings: [String]) {
        guard let file = node.gatewayFile, let bytes = try? readGatewayFile(file) else { return ([], []) }
        let gateway = try GatewayConfiguration.read(bytes, file: file)
        let findings = gateway.certificateDiagnostics()
        return (node.conflicts(with: gateway) + findings.problems, node.warnings(about: gateway) + findings.warnings)
    }

    private static func count(_ elements: [some Any], _ noun: String) -> String {
        counted(elements.count, noun)
    }
}
