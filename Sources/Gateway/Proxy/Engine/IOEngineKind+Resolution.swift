import Glibc
import Model
import Posix

extension IOEngineKind {
    /// Returns the I/O engine (epoll or io_uring) that this process will use, never `auto`. Throws if `ioUring` was
    /// requested but is unavailable.
    package func resolved() throws(SystemError) -> IOEngineKind {
        switch self {
        case .epoll: return .epoll
        case .ioUring:
            if let error = IOUringEngine.setupError() { throw error }
            return .ioUring
        case .auto:
            if let fromEnvironment = IOEngineKind.fromEnvironment, fromEnvironment != .auto {
                return try fromEnvironment.resolved()
            }
            guard let error = IOUringEngine.setupError() else { return .ioUring }
            Log.info("proxy: io_uring is unavailable, falling back to epoll: \(error)")
            return .epoll
        }
    }

    private static var fromEnvironment: IOEngineKind? {
        guard let text = getenv(environmentVariable).map({ String(cString: $0) }) else { return nil }
        guard let kind = IOEngineKind(rawValue: text) else {
            Log.warning("\(environmentVariable)=\(text) is not a valid engine; use auto, io_uring or epoll")
            return nil
        }
        return kind
    }
}
