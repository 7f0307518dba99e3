import CLinux
import Glibc
import Model
import Posix
import Proxy
import Synchronization
import Testing

@testable import GatewayTestKit

/// How shutting down an engine affects file descriptors.
@Suite struct EngineShutdownTests {
    /// The engine is destroyed before it has reported the close. By then the descriptor number may belong to another
    /// file.
    @Test(arguments: [IOEngineKind.ioUring, .epoll])
    func doesNotDoubleCloseDescriptorClosedAfterLastSend(_ engine: IOEngineKind) throws {
        try engine.skipIfUnavailable()
        var ends: [Int32] = [0, 0]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &ends) == 0)
        let peer = SocketPairPeer(ends[1])
        // Use a descriptor number far above those that concurrent tests get.
        let descriptor = fcntl(ends[0], F_DUPFD_CLOEXEC, try Self.highDescriptorNumber(engine == .epoll ? 6 : 7))
        close(ends[0])
        try #require(descriptor >= 0)
        _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
        let isOpen = Lock<Bool?>(nil)
        // Destroying an io_uring interrupts the thread that created it, so use a separate thread.
        let thread = try Posix.Thread(name: "engine") {
            let result: Bool? =
                switch engine {
                case .ioUring: Self.isLeftOpen(IOUringEngine.self, descriptor)
                case .epoll, .auto: Self.isLeftOpen(EpollEngine.self, descriptor)
                }
            isOpen.withLock { $0 = result }
        }
        thread.join()
        #expect(isOpen.withLock { $0 } == true)
        withExtendedLifetime(peer) {}
    }

    private static func highDescriptorNumber(_ eighths: rlim_t) throws -> Int32 {
        var limit = rlimit()
        try #require(getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0)
        return Int32(min(limit.rlim_cur, 100_000) / 8 * eighths)
    }

    /// Returns whether a descriptor that reuses the closed number survives the engine's destruction, or nil if the
    /// setup failed.
    private static func isLeftOpen<E: Engine & ~Copyable>(_ type: E.Type, _ descriptor: Int32) -> Bool? {
        guard let wake = try? WakeEvent(), closeThenDestroyEngine(type, descriptor, wake.raw) else { return nil }
        defer { close(descriptor) }
        return fcntl(descriptor, F_GETFD) >= 0
    }

    private static func closeThenDestroyEngine<E: Engine & ~Copyable>(
        _ type: E.Type, _ descriptor: Int32, _ wake: Int32
    ) -> Bool {
        do {
            var engine = try E(capacity: 4, clients: 2, wake: wake, memory: WorkerMemoryLimits())
            try engine.adopt(descriptor, as: ConnectionSlot(0))
            _ = Array("the last".utf8).withUnsafeBytes { engine.send(ConnectionSlot(0), $0) }
            engine.closeWhenSent(ConnectionSlot(0))
            engine.stop()
            guard fcntl(descriptor, F_GETFD) < 0, fcntl(wake, F_DUPFD_CLOEXEC, descriptor) == descriptor else {
                return false
            }
            _ = consume engine
            return true
        } catch {
            return false
        }
    }
}
