import Admin
import Configuration
import Control
import Model
import Node
import Posix
import Proxy

package struct ValidateCommand: Command {
    package static let syntax = CommandSyntax(
        name: "validate", section: .configure, operands: "FILE...", operandCount: 1...1000,
        options: [.value("--part", "NAME", "Check the file without listeners as this part.")],
        summary: "Checks node files, gateway files and parts.",
        details: """
            Prints every problem with its file, line, column and key, and how to fix it. Exits with 1 if it finds any. \
            Files without listeners are checked as parts of the main file among them.
            """,
        examples: [("gwnode validate node.json5 gateway.json5", "Check both files")])

    package struct ValidationResult: Sendable {
        /// The errors that make the file unusable, one line each.
        package var problems: [String]
        /// Warnings about settings that are valid but probably unintended.
        package var warnings: [String]
        /// A one-line description of the file, printed if the file is valid.
        package var summary: String
    }

    private let paths: [String]
    /// The name of the only part among the files.
    private let part: String?

    package init(_ arguments: ParsedArguments) throws(UsageError) {
        (paths, part) = (arguments.operands, try arguments.part())
    }

    /// Validates each file by itself, except that parts are validated with the main file among them.
    package func run() throws(CommandError) {
        var problems: [String] = []
        var files: [ExpandedFile] = []
        for path in paths {
            do throws(CommandError) { files.append(try ExpandedFile(reading: path)) } catch {
                problems += error.lines
            }
        }
        let gateways = files.filter { NodeOrGatewayFileKind(of: $0.bytes) == .gateway }
        let mains = gateways.filter { ConfigurationFileArguments.isMainFile($0.bytes) }
        let parts =
            mains.count == 1 || part != nil ? gateways.filter { file in !mains.contains { $0.path == file.path } } : []
        let partFiles: PartFiles? = problems.isEmpty ? try PartFiles(gateways, part: part) : nil
        for file in files where !parts.contains(where: { $0.path == file.path }) {
            let result = Self.validate(file.bytes, file: file.path) { path throws(CommandError) in
                try CommandLineFileIO.readConfiguration(path, allowsPipes: false)
            }
            problems += Self.print(result, of: file.path)
        }
        if let partFiles, !parts.isEmpty, problems.isEmpty { problems = try Self.validate(partFiles) }
        if !problems.isEmpty { throw CommandError(.failure, lines: problems) }
    }

    /// Prints the warnings and the summary, and returns the problems.
    private static func print(_ result: ValidationResult, of file: String) -> [String] {
        for line in abridged(warnings: result.warnings) { Terminal.writeNotice("\(file): \(line)") }
        if result.problems.isEmpty { Terminal.write("\(file): \(result.summary)\n") }
        return result.problems
    }

    static func proposal(of files: [ConfigurationFile]) throws(CommandError) -> ConfigurationProposal {
        do throws(AdminError) {
            return try ConfigurationProposal(ConfigurationUpload(files: files, author: ""), reusing: nil)
        } catch {
            guard case .invalid(let problems) = error else { preconditionFailure("validation only finds problems") }
            throw CommandError(.failure, lines: problems)
        }
    }

    private static func validate(_ parts: PartFiles) throws(CommandError) -> [String] {
        let files: [ConfigurationFile] = try parts.named(assumingListeners: #"{ name: "web", port: 80 }"#)
        let notice = "checked without the main file; name it too, or use `gwnode config apply --dry-run`"
        if parts.lacksMainFile { Terminal.writeNotice(notice) }
        let proposal = try proposal(of: files)
        let unsafeSettings: [ConfigurationProblem] = proposal.unsafeSettings(reusing: nil, on: nil).added
        guard unsafeSettings.isEmpty else { return unsafeSettings.map(\.description) }
        return proposal.files.dropFirst().flatMap { file, loaded in
            let (part, own) = (loaded.value, proposal.ownSettings(of: file))
            let findings = own.certificateDiagnostics()
            let result = ValidationResult(
                problems: part.patternLikePathProblems(in: Array(file.source.utf8), file: file.displayName).map(
                    \.description)
                    + findings.problems.map { "\(file.displayName): \($0)" },
                warnings: loaded.warnings.map(\.descriptionWithinFile) + findings.warnings
                    + part.unreachableRouteWarnings
                    + part.strippedRateLimitHeaderWarnings + proposal.assembled.overlapWarnings(of: file.name),
                summary: "valid part \(file.name): \(count(own.routes, "route")), \(count(own.upstreams, "upstream"))")
            return print(result, of: file.displayName)
        }
    }

    /// Detects the kind of configuration file and validates it. A node file is also checked against the gateway file
    /// that it names, which `readGatewayFile` loads.
    package static func validate(
        _ bytes: [UInt8], file: String, readGatewayFile: (String) throws(CommandError) -> [UInt8]
    ) -> ValidationResult {
        do throws(ConfigurationProblems) {
            guard NodeOrGatewayFileKind(of: bytes) == .node else {
                let loaded = try load(bytes, file: file, on: nil)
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
            let problems = [node.certificateProblem, kubeconfigProblem(of: node)].compactMap(\.self) + conflicts
            return ValidationResult(
                problems: problems.map { "\(file): \($0)" }, warnings: node.warnings + warnings, summary: summary)
        } catch {
            return ValidationResult(problems: error.problems.map(\.description), warnings: [], summary: "")
        }
    }

    /// Nothing is known of the files in force here, so every unsafe setting is an error.
    private static func load(
        _ bytes: [UInt8], file: String, on node: NodeConfiguration?
    ) throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration> {
        let loaded = try GatewayConfiguration.load(bytes, file: file, as: .change)
        let text: String = String(decoding: bytes, as: UTF8.self)
        let problems: [ConfigurationProblem] = loaded.unsafeSettings(in: text, file: file, on: node).problems
        guard problems.isEmpty else { throw ConfigurationProblems(problems: problems) }
        return loaded
    }

    private static func kubeconfigProblem(of node: NodeConfiguration) -> String? {
        guard let kubeconfig = node.kubeconfig else { return nil }
        do throws(KubernetesError) { _ = try KubernetesAccess.load(kubeconfig) } catch { return "kubernetes: \(error)" }
        return nil
    }

    /// Checks a node file against the gateway file that it names. A missing gateway file is not an error, because that
    /// file only seeds the first configuration.
    private static func checkAgainstGatewayFile(
        _ node: NodeConfiguration, readGatewayFile: (String) throws(CommandError) -> [UInt8]
    ) throws(ConfigurationProblems) -> (conflicts: [String], warnings: [String]) {
        guard let file = node.gatewayFile, let bytes = try? readGatewayFile(file) else { return ([], []) }
        let gateway = try load(bytes, file: file, on: node).value
        let findings = gateway.certificateDiagnostics()
        return (node.conflicts(with: gateway) + findings.problems, node.warnings(about: gateway) + findings.warnings)
    }

    private static func count(_ elements: [some Any], _ noun: String) -> String {
        counted(elements.count, noun)
    }
}
