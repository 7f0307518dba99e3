import Posix
import Synchronization
import TLS

/// The TLS handshake counters of one worker. Only that worker's thread writes them, and any thread may read them.
struct HandshakeCounters: ~Copyable {
    let full = Atomic<UInt64>(0)
    let resumed = Atomic<UInt64>(0)
    /// The number of full handshakes with backends. `backendResumed` and `backendFailed` count the other outcomes.
    let dialled = Atomic<UInt64>(0)
    let dialledResumed = Atomic<UInt64>(0)
    let dialledFailed = Atomic<UInt64>(0)
    let failed = EnumCounters<InboundTLSFailure>()
}

/// Counts a worker's TLS handshakes and logs the failed ones, with rate limiting.
struct HandshakeReporter {
    private let counters: UnsafeMutablePointer<WorkerCounters>
    private var clients = LogThrottle()
    private var backends = LogThrottle()

    init(_ counters: UnsafeMutablePointer<WorkerCounters>) { self.counters = counters }

    func count(isResumed: Bool) {
        if isResumed {
            counters.pointee.handshakes.resumed.increase()
        } else {
            counters.pointee.handshakes.full.increase()
        }
    }

    /// Counts and logs a failed handshake with a client. `explanation` is evaluated only if the rate limit lets the
    /// message through.
    mutating func note(
        _ fault: InboundTLSFailure, from peer: SocketAddress, _ explanation: @autoclosure () -> String? = nil
    ) {
        counters.pointee.handshakes.failed[fault].pointee.increase()
        guard let others = clients.next(at: .now()) else { return }
        Log.info("tls: handshake with \(peer) failed: \(explanation() ?? fault.explanation)\(others)")
    }

    func countDialled(isResumed: Bool) {
        if isResumed {
            counters.pointee.handshakes.dialledResumed.increase()
        } else {
            counters.pointee.handshakes.dialled.increase()
        }
    }

    /// Counts and logs a failed handshake with a backend, whichever side rejected the other.
    mutating func note(_ fault: OutboundTLSFailure, of backend: SocketAddress, upstream: String) {
        counters.pointee.handshakes.dialledFailed.increase()
        guard let others = backends.next(at: .now()) else { return }
        Log.warning("tls: upstream \(upstream): handshake with \(backend) failed: \(fault)\(others)")
    }
}
