import Configuration
import Glibc
import Model
import Posix
import State

/// The gateway configuration that this node served last, saved in the data directory.
///
/// The node falls back to this file if it starts and cannot parse the cluster's current configuration. Releases before
/// 0.2.0 start from the file, so it also matters after a downgrade.
struct LastKnownConfiguration {
    private let path: String

    init(dataDirectory: String) { path = "\(dataDirectory)/last-known-gateway.json5" }

    /// Whether a saved configuration exists on disk, which means that this node has served one before.
    var exists: Bool { access(path, F_OK) == 0 }

    /// Returns the saved configuration, or nil if the file is missing or cannot be parsed.
    func load() -> GatewayConfiguration? {
        guard let bytes = try? readFile(path, limit: ClusterStateCommand.Limit.sourceBytes) else { return nil }
        do throws(ConfigurationProblems) {
            return try GatewayConfiguration.load(bytes, file: path, as: .stored).value
        } catch {
            Log.warning("config: cannot use the last known configuration: \(error)")
            return nil
        }
    }

    /// Saves the configuration text to disk atomically, so that a crash leaves either the old or the new contents.
    func save(_ source: String) {
        do throws(SystemError) {
            try replaceFile(path, with: Array(source.utf8))
        } catch {
            Log.warning("config: cannot save the last known configuration: \(error)")
        }
    }
}
