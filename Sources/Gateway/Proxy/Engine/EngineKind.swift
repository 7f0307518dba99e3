import Glibc
import Posix

package enum EngineKind: String, CaseIterable, Sendable {
    /// Uses io_uring if the kernel supports it (6.1 or later) and permits it, which containers often do not. Otherwise
    /// uses epoll.
    case auto
    case ioUring = "io_uring"
    case epoll

    /// The environment variable that overrides `auto`, so that one binary can be tested with either engine.
    package static let environmentVariable = "GWNODE_ENGINE"

    /// Returns the engine that this process will use, never `auto`. Throws if `ioUring` was requested but is
    /// unavailable.
    package func resolved() throws(SystemError) -> EngineKind {
        switch self {
        case .epoll: return .epoll
        case .ioUring:
            if let error = IOUringEngine.setupError() { throw error }
            return .ioUring
        case .auto:
            if let fromEnvironment = EngineKind.fromEnvironment, fromEnvironment != .auto {
                return try fromEnvironment.resolved()
            }
            guard let error = IOUringEngine.setupError() else { return .ioUring }
            Log.info("proxy: io_uring is unavailable, falling back to epoll: \(error)")
            return .epoll
        }
    }

    private static var fromEnvironment: EngineKind? {
        guard let text = getenv(environmentVariable).map({ String(cString: $0) }) else { return nil }
        guard let kind = EngineKind(rawValue: text) else {
            Log.warning("\(environmentVariable)=\(text) is not a valid engine; use auto, io_uring or epoll")
            return nil
        }
        return kind
    }
}
