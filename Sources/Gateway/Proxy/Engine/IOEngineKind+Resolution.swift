import Glibc
import Model
import Posix

extension IOEngineKind {
    /// The choice of the node file or, if that is `auto`, of the environment.
    var requested: IOEngineKind { self == .auto ? IOEngineKind.fromEnvironment ?? .auto : self }

    private static var fromEnvironment: IOEngineKind? {
        guard let text = getenv(environmentVariable).map({ String(cString: $0) }) else { return nil }
        guard let kind = IOEngineKind(rawValue: text) else {
            Log.warning("\(environmentVariable)=\(text) is not a valid engine; use auto, io_uring or epoll")
            return nil
        }
        return kind
    }
}
