import Model
import Proxy

extension IOEngineKind {
    /// Cancels the current test case where the kernel lacks or forbids the engine.
    func skipIfUnavailable() throws {
        guard self == .ioUring, let obstacle = IOUringEngine.setupError() else { return }
        try skipCase(because: "io_uring is unavailable: \(obstacle)")
    }
}
