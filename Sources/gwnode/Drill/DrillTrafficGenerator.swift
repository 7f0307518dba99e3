import CLinux
import Gateway
import Glibc
import Posix
import Synchronization

/// Generates a drill's test traffic. Every few milliseconds it opens a connection and requests `/`, without waiting for
/// earlier responses.
final class DrillTrafficGenerator: Sendable {
    private static let interval = Nanoseconds.milliseconds(5)
    /// The time after which a request counts as lost. TCP retransmits a lost SYN after one second, and no client should
    /// have to wait for that.
    private static let limit = Nanoseconds.seconds(1)

    private struct PendingRequest {
        var socket: HTTPClientSocket
        var opened: Instant
        var isSent = false
    }

    private struct Results {
        var ended: [DrillTimeline.Request] = []
        var oldestOpen: Instant?
    }

    private let findings = Mutex(Results())
    private let isStopping = Atomic(false)
    private let thread = Mutex<Thread?>(nil)

    init(_ address: SocketAddress) throws(SystemError) {
        let started = try Thread(name: "drill-client") { [self] in ask(address) }
        thread.withLock { $0 = started }
    }

    func stop() {
        isStopping.store(true, ordering: .releasing)
        thread.withLock { $0.take() }?.join()
    }

    /// Returns the requests that have succeeded or failed since the last call.
    func takeEnded() -> [DrillTimeline.Request] {
        findings.withLock { findings in
            defer { findings.ended = [] }
            return findings.ended
        }
    }

    var oldestOpen: Instant? { findings.withLock { $0.oldestOpen } }

    private func ask(_ address: SocketAddress) {
        let request = HTTPClientRequest.message(.get, "/", host: "\(address)", agent: "gwnode-drill")
        var pending: [PendingRequest] = []
        var due = Instant.now()
        while !isStopping.load(ordering: .acquiring) {
            let now = Instant.now()
            if now >= due {
                due = max(due + Self.interval, now)
                open(address, now, &pending)
            }
            Self.wait(for: pending, until: due)
            advance(&pending, request)
        }
    }

    private func open(_ address: SocketAddress, _ now: Instant, _ pending: inout [PendingRequest]) {
        do throws(HTTPClientError) {
            pending.append(PendingRequest(socket: try HTTPClientSocket(to: address), opened: now))
        } catch {
            note(now, isAnswered: false)
        }
    }

    private static func wait(for pending: [PendingRequest], until due: Instant) {
        var polls = pending.map(\.socket.awaited)
        let left = (due - Instant.now()).count
        _ = poll(&polls, nfds_t(polls.count), Int32((left + 999_999) / 1_000_000))
    }

    private func advance(_ pending: inout [PendingRequest], _ request: [UInt8]) {
        var kept: [PendingRequest] = []
        for var one in pending {
            switch Self.advance(&one, request) {
            case let isAnswered?: note(one.opened, isAnswered: isAnswered)
            case nil where Instant.now() - one.opened > Self.limit: note(one.opened, isAnswered: false)
            case nil: kept.append(one)
            }
        }
        pending = kept
        findings.withLock { $0.oldestOpen = kept.first?.opened }
    }

    /// Advances one request without blocking. Returns whether it succeeded, or nil if it is still in flight.
    private static func advance(_ one: inout PendingRequest, _ request: [UInt8]) -> Bool? {
        var awaited = one.socket.awaited
        guard poll(&awaited, 1, 0) > 0 else { return nil }
        do throws(HTTPClientError) {
            if !one.isSent, try one.socket.open() {
                one.isSent = true
                try one.socket.send(request)
            }
            _ = try one.socket.receive()
        } catch { return false }
        switch StatusLine.final(in: &one.socket.input) {
        case .incomplete: return one.socket.hasEnded ? false : nil
        case .invalid: return false
        // Any status below 500 shows that the gateway is serving.
        case .status(let code): return code < 500
        }
    }

    private func note(_ opened: Instant, isAnswered: Bool) {
        let request = DrillTimeline.Request(opened: opened, ended: Instant.now(), isAnswered: isAnswered)
        findings.withLock { $0.ended.append(request) }
    }
}
