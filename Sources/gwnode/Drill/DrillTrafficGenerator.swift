import CLinux
import Control
import Glibc
import HTTP
import Posix
import Synchronization

/// Generates the test traffic of a failover drill. Every few milliseconds it opens a connection and requests `/`,
/// without waiting for earlier responses.
final class DrillTrafficGenerator: Sendable {
    private static let interval = Nanoseconds.milliseconds(5)
    /// The time after which a request counts as lost. TCP retransmits a lost SYN after one second, and no client should
    /// have to wait for that.
    private static let requestTimeout = Nanoseconds.seconds(1)

    private struct PendingRequest {
        var socket: HTTPClientSocket
        var startTime: Instant
        var isSent = false
    }

    private struct Results {
        var completed: [FailoverDrillTimeline.Request] = []
        var oldestPendingStart: Instant?
    }

    private let results = Lock(Results())
    private let isStopping = Atomic(false)
    private let thread = Lock<Thread?>(nil)

    init(_ address: SocketAddress) throws(SystemError) {
        let started = try Thread(name: "drill-client") { [self] in run(address) }
        thread.withLock { $0 = started }
    }

    func stop() {
        isStopping.store(true, ordering: .releasing)
        thread.withLock { $0.take() }?.join()
    }

    /// Returns the requests that have succeeded or failed since the last call.
    func takeCompleted() -> [FailoverDrillTimeline.Request] {
        results.withLock { results in
            defer { results.completed = [] }
            return results.completed
        }
    }

    var oldestPendingStart: Instant? { results.withLock { $0.oldestPendingStart } }

    private func run(_ address: SocketAddress) {
        let request = HTTPClientRequest.serialized(.get, "/", host: "\(address)", userAgent: "gwnode-drill")
        let fields = HeaderFieldTable()
        var pending: [PendingRequest] = []
        var due = Instant.now()
        while !isStopping.load(ordering: .acquiring) {
            let now = Instant.now()
            if now >= due {
                due = max(due + Self.interval, now)
                open(address, now, &pending)
            }
            Self.wait(for: pending, until: due)
            advance(&pending, request, fields)
        }
    }

    private func open(_ address: SocketAddress, _ now: Instant, _ pending: inout [PendingRequest]) {
        do throws(HTTPClientError) {
            pending.append(PendingRequest(socket: try HTTPClientSocket(to: address), startTime: now))
        } catch {
            record(now, succeeded: false)
        }
    }

    private static func wait(for pending: [PendingRequest], until due: Instant) {
        var polls = pending.map(\.socket.pollEntry)
        let remaining = (due - Instant.now()).count
        _ = poll(&polls, nfds_t(polls.count), Int32((remaining + 999_999) / 1_000_000))
    }

    private func advance(_ pending: inout [PendingRequest], _ request: [UInt8], _ fields: borrowing HeaderFieldTable) {
        var stillPending: [PendingRequest] = []
        for var attempt in pending {
            switch Self.advance(&attempt, request, fields) {
            case let succeeded?: record(attempt.startTime, succeeded: succeeded)
            case nil where Instant.now() - attempt.startTime > Self.requestTimeout:
                record(attempt.startTime, succeeded: false)
            case nil: stillPending.append(attempt)
            }
        }
        pending = stillPending
        results.withLock { $0.oldestPendingStart = stillPending.first?.startTime }
    }

    /// Advances one request without blocking. Returns whether it succeeded, or nil if it is still in flight.
    private static func advance(
        _ attempt: inout PendingRequest, _ request: [UInt8], _ fields: borrowing HeaderFieldTable
    )
        -> Bool?
    {
        var awaited = attempt.socket.pollEntry
        guard poll(&awaited, 1, 0) > 0 else { return nil }
        do throws(HTTPClientError) {
            if !attempt.isSent, try attempt.socket.continueConnecting() {
                attempt.isSent = true
                try attempt.socket.send(request)
            }
            _ = try attempt.socket.receive()
        } catch { return false }
        do throws(HTTPError) {
            guard let code = try ResponseParser.finalStatus(in: &attempt.socket.input, fields: fields) else {
                return attempt.socket.isAtEOF ? false : nil
            }
            // Any status below 500 shows that the gateway is serving.
            return code < 500
        } catch { return false }
    }

    private func record(_ startTime: Instant, succeeded: Bool) {
        let request = FailoverDrillTimeline.Request(startTime: startTime, endTime: Instant.now(), succeeded: succeeded)
        results.withLock { $0.completed.append(request) }
    }
}
