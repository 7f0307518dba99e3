import Glibc
import Posix

package enum EngineChoice: String, CaseIterable, Sendable {
    /// Uses io_uring if the kernel supports it (6.1 or later) and permits it, which containers often do not. Otherwise
    /// uses epoll.
    case auto
    case ioUring = "io_uring"
    case epoll

    /// The environment variable that overrides `auto`, so that one binary can be tested with either engine.
    package static let environmentVariable = "GWNODE_ENGINE"

    /// Returns the engine that this process will use, never `auto`. Throws if `ioUring` was requested but is
    /// unavailable.
    package func resolved() throws(SystemError) -> EngineChoice {
        switch self {
        case .epoll: return .epoll
        case .ioUring:
            if let obstacle = RingEngine.obstacle() { throw obstacle }
            return .ioUring
        case .auto:
            if let named = EngineChoice.named, named != .auto { return try named.resolved() }
            guard let obstacle = RingEngine.obstacle() else { return .ioUring }
            Log.info("proxy: io_uring is unavailable, falling back to epoll: \(obstacle)")
            return .epoll
        }
    }

    private static var named: EngineChoice? {
        guard let text = getenv(environmentVariable).map({ String(cString: $0) }) else { return nil }
        guard let choice = EngineChoice(rawValue: text) else {
            Log.warning("\(environmentVariable)=\(text) is not a valid engine; use auto, io_uring or epoll")
            return nil
        }
        return choice
    }
}
