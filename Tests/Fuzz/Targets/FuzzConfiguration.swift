import Configuration
import Model
import Proxy

/// The ways in which a node reads a configuration file.
package enum ConfigurationRole: CaseIterable, Sendable {
    case mainFile, trustedPart, grantedPart, nodeFile

    private static let mainFileOfParts = """
        { listeners: [{ name: "web", port: 80 }], routes: [],
          policies: [{ name: "staff", auth: ["key", "basic"], deny: ["10.6.0.0/16"], securityHeaders: true }],
          parts: [{ name: "granted", hosts: ["*", "*.example.org"], backends: ["10.0.0.0/8"], requiredPolicies: ["staff"] }] }
        """

    /// Validates a file, and compiles its routing table if it is valid. Returns whether it is.
    package func load(_ text: String) -> Bool {
        let name: String
        switch self {
        case .nodeFile: return (try? NodeConfiguration.read(Array(text.utf8), file: "file").warnings) != nil
        case .mainFile: name = PartName.main
        case .trustedPart: name = "trusted"
        case .grantedPart: name = "granted"
        }
        let others = self == .mainFile ? [] : ConfigurationFile.stored([PartName.main: Self.mainFileOfParts])
        do throws(ConfigurationProblems) {
            let assembled = try AssembledConfiguration(others + [.init(name: name, source: text, displayName: "file")])
            if let failure = assembled.failures[name] { throw failure }
            compile(assembled.merged)
            return true
        } catch {
            check(!error.problems.isEmpty, "a file is refused without a reason")
            return false
        }
    }

    private func compile(_ configuration: GatewayConfiguration) {
        _ = configuration.unreachableRouteWarnings + configuration.strippedRateLimitHeaderWarnings
        _ = configuration.evadedAccessRules
        var registry = CrossReloadStateRegistry(roundRobinOffset: 0, workers: 1)
        _ = RoutingTable(configuration, generation: 1, registry: &registry, oldestAdopted: 0) { _ in true }
    }
}

/// Fuzzes the schemas and the compilation of routes. Most changed bytes only break the syntax, so the input's length
/// also selects a mistake to make in it.
func fuzzConfiguration(_ input: [UInt8]) {
    guard let file = try? JSON5Parser.parse(input) else { return }
    let mistakes = ConfigurationMistake.all(in: file, of: GatewayConfiguration.schema.shape)
    let mistaken = mistakes.isEmpty ? [] : [mistakes[input.count % mistakes.count].text(in: input)]
    for text in [String(decoding: input, as: UTF8.self)] + mistaken {
        for role in ConfigurationRole.allCases { _ = role.load(text) }
    }
}
