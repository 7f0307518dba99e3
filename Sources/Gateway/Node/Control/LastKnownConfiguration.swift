import Glibc
import Posix
import State

/// The main file that this node served last, saved in the data directory.
///
/// The node falls back to this file if it starts and cannot parse the cluster's current configuration.
package struct LastKnownConfiguration {
    private let path: String

    package init(dataDirectory: String) { path = "\(dataDirectory)/last-known-gateway.json5" }

    /// Whether a saved configuration exists on disk, which means that this node has served one before.
    package var exists: Bool { access(path, F_OK) == 0 }

    /// Returns the saved text, or nil if there is none.
    package func load() -> String? {
        (try? readFile(path, limit: ClusterStateCommand.Limit.sourceBytes)).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Saves the configuration text to disk atomically, so that a crash leaves either the old or the new contents.
    package func save(_ source: String) {
        saveFile(path, Array(source.utf8)) { error in
            Log.warning("config: cannot save the last known configuration: \(error)")
        }
    }
}
