import Model
import Proxy
import Testing

extension IOEngineKind {
    /// Cancels the current test case where the kernel lacks or forbids the engine.
    func skipIfUnavailable() throws {
        guard self == .ioUring, let obstacle = IOUringEngine.setupError() else { return }
        let reason: Comment = "SKIPPED: io_uring is unavailable: \(obstacle)"
        // The console shows a cancelled case as passed, but it lists and counts warnings.
        Issue.record(reason, severity: .warning)
        try Test.cancel(reason)
    }
}
