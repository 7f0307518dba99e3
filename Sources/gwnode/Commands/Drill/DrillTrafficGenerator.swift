import CLinux
import Control
import HTTP
import Posix
import Synchronization

/// Generates the test traffic of a failover drill. Every few milliseconds it opens a connection and requests `/`,
/// without waiting for earlier responses.
final class DrillTrafficGenerator: Sendable {
    /// The time after which a request counts as lost. TCP retransmits a lost SYN after one second, and no client should
    /// have to wait for that.
    private static let requestTimeout = Nanoseconds.seconds(1)

    private struct PendingRequest {
        var exchange: DrillExchange
        var startTime: Instant
    }

    private struct Results {
        var completed: [FailoverDrillTimeline.Request] = []
        var oldestPendingStart: Instant?
        var lastFailure: String?
    }

    private let results = Lock(Results())
    private let isStopping = Atomic(false)
    private let thread = Lock<Thread?>(nil)

    init(_ listener: DrillListener) throws(SystemError) {
        let started = try Thread(name: "drill-client") { [self] in run(listener) }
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

    /// Why a request last failed and what to try, or nil if none has reached the gateway and failed there.
    var lastFailure: String? { results.withLock { $0.lastFailure } }

    private func run(_ listener: DrillListener) {
        let request = HTTPClientRequest.serialized(.get, "/", host: listener.authority, userAgent: "gwnode-drill")
        let fields = HeaderFieldTable()
        var pending: [PendingRequest] = []
        var due = Instant.now()
        while !isStopping.load(ordering: .acquiring) {
            let now = Instant.now()
            if now >= due {
                due = max(due + listener.requestInterval, now)
                if let socket = try? listener.connect() {
                    pending.append(PendingRequest(exchange: DrillExchange(connecting: socket, request), startTime: now))
                } else {
                    record(now, succeeded: false)
                }
            }
            Self.wait(for: pending, until: due)
            advance(&pending, fields)
        }
    }

    private static func wait(for pending: [PendingRequest], until due: Instant) {
        Poll.wait(for: pending.map { ($0.exchange.socket.descriptor, $0.exchange.socket.interest) }, until: due)
    }

    private func advance(_ pending: inout [PendingRequest], _ fields: borrowing HeaderFieldTable) {
        var stillPending: [PendingRequest] = []
        for var attempt in pending {
            switch advance(&attempt.exchange, fields) {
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
    private func advance(_ exchange: inout DrillExchange, _ fields: borrowing HeaderFieldTable) -> Bool? {
        do throws(HTTPClientError) { try exchange.advance() } catch {
            if case .tlsFailed = error { noteFailure("\(error); name one of its hosts with --host") }
            return false
        }
        do throws(HTTPError) {
            guard let code = try ResponseParser.finalStatus(in: &exchange.socket.input, fields: fields) else {
                return exchange.socket.isAtEOF ? false : nil
            }
            // Any status below 500 shows that the gateway is serving.
            if code >= 500 { noteFailure("requests get status \(code); see `gwnode requests`") }
            return code < 500
        } catch { return false }
    }

    private func noteFailure(_ reason: String) { results.withLock { $0.lastFailure = reason } }

    private func record(_ startTime: Instant, succeeded: Bool) {
        let request = FailoverDrillTimeline.Request(startTime: startTime, endTime: Instant.now(), succeeded: succeeded)
        results.withLock { $0.completed.append(request) }
    }
}
