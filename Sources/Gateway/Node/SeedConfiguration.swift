import Configuration
import Model
import Posix
import State

/// The gateway file that a node proposes as revision 1 while the cluster has no configuration.
package struct SeedConfiguration: Sendable {
    let path: String
    private let source: String
    private let configuration: GatewayConfiguration
    /// A setting that the previous release cannot read.
    let levelRequirement: FeatureLevelRequirement?
    /// With one of these, the file is never proposed. The node starts all the same, because its cluster may not need it.
    package let unsafeSetting: ConfigurationProblem?

    package enum LoadError: Error, CustomStringConvertible {
        case unreadable(SystemError)
        case invalid(ConfigurationProblems)

        package var description: String {
            switch self {
            case .unreadable(let error): "\(error); \(error.hint) (gatewayFile in the node file)"
            case .invalid(let problems): problems.description
            }
        }
    }

    package init(path: String, for node: NodeConfiguration) throws(LoadError) {
        self.path = path
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try readFile(path, limit: ClusterStateCommand.Limit.sourceBytes) } catch {
            throw .unreadable(error)
        }
        do throws(ConfigurationProblems) {
            let bytes = try EnvironmentExpander.resolve(
                WideTextEncoding.convertedToUTF8(bytes), file: path, lookup: environmentVariable)
            let reading = try GatewayConfiguration.load(bytes, file: path, as: .change)
            configuration = reading.value
            source = String(decoding: bytes, as: UTF8.self)
            unsafeSetting = reading.unsafeSettings(in: source, file: path, on: node).first?.problem
            levelRequirement = reading.levelRequirement
        } catch {
            throw .invalid(error)
        }
    }

    /// The Raft command that installs this gateway file as the first configuration. It has no effect if the cluster
    /// already has one.
    package var command: ClusterStateCommand {
        .applyConfiguration(
            ConfigurationChange(
                source: source, configuration: configuration, expectedRevision: ConfigurationRevision.none,
                author: path, at: .now()))
    }
}
