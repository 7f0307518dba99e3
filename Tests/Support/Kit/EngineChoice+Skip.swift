import CLinux
import Model
import Posix
import Synchronization

extension IOEngineKind {
    /// Why this process cannot use io_uring. Tearing down a ring interrupts the thread that created it, so another one tries.
    private static let ringObstacle: SystemError? = {
        let code = Lock<Int32>(0)
        try? Thread(name: "ring-probe") {
            var ring = clinux_ring()
            let buffers = clinux_buffers(count: 8, size: 4096)
            let result = clinux_ring_open(&ring, 8, 16, buffers, buffers)
            if result == 0 { clinux_ring_close(&ring) }
            code.withLock { $0 = result }
        }.join()
        return code.withLock { $0 == 0 ? nil : SystemError("io_uring_setup", code: $0) }
    }()

    /// Cancels the current test case where the kernel lacks or forbids the engine.
    func skipIfUnavailable() throws {
        guard self == .ioUring, let obstacle = Self.ringObstacle else { return }
        try skipCase(because: "io_uring is unavailable: \(obstacle)")
    }
}
