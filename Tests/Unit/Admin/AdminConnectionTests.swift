import Admin
import CLinux
import Glibc
import HTTP
import Posix
import Testing

/// Tests the deadlines of an admin connection with a simulated clock.
@Suite final class AdminConnectionTests {
    private let pair: AdminSocketPair
    private let fields = HeaderFieldTable()
    private let start = Instant.zero + .seconds(1000)

    init() throws { pair = try AdminSocketPair(at: start) }

    private var connection: AdminConnection { pair.connection }

    private func send(_ text: String) { pair.send(text) }

    private func received() -> String? { pair.received().map { String(decoding: $0, as: UTF8.self) } }

    private func isWaiting(at now: Instant) -> Bool {
        if case .wait = connection.advance(fields, at: now) { return true }
        return false
    }

    private func isClosing(at now: Instant) -> Bool {
        if case .close = connection.advance(fields, at: now) { return true }
        return false
    }

    private func yieldsRequest(at now: Instant) -> Bool {
        if case .request = connection.advance(fields, at: now) { return true }
        return false
    }

    @Test func silentClientIsDropped() {
        #expect(isWaiting(at: start))
        #expect(connection.deadline == start + AdminLimits.headTimeout)
        connection.expire(at: connection.deadline)
        #expect(isClosing(at: connection.deadline))
    }

    @Test func incompleteRequestGets408() {
        send("GET /livez HTTP/1.1\r\n")
        #expect(isWaiting(at: start))
        let deadline = connection.deadline
        connection.expire(at: deadline)
        #expect(isWaiting(at: deadline))
        #expect(received()?.hasPrefix("HTTP/1.1 408 Request Timeout\r\n") == true)
        #expect(received() == nil)
        #expect(connection.deadline == deadline + AdminLimits.lingerTimeout)
        connection.expire(at: connection.deadline)
        #expect(isClosing(at: connection.deadline))
    }

    /// Sending a head byte by byte does not extend its deadline.
    @Test func slowHeadDoesNotExtendDeadline() {
        send("GET /livez")
        #expect(isWaiting(at: start))
        let deadline = connection.deadline
        send(" HTTP/1.1\r\n")
        #expect(isWaiting(at: start + .seconds(5)))
        #expect(connection.deadline == deadline)
    }

    @Test func bodyHasItsOwnDeadline() {
        send("PUT /v1/config HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 4\r\n\r\nab")
        let now = start + .seconds(5)
        #expect(isWaiting(at: now))
        #expect(connection.deadline == now + AdminLimits.bodyTimeout)
        send("cd")
        #expect(yieldsRequest(at: now))
        #expect(connection.deadline == now + AdminLimits.handlerTimeout)
    }

    @Test func handlerTimeoutGives504() {
        send("GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        #expect(yieldsRequest(at: start))
        connection.expire(at: connection.deadline)
        #expect(isWaiting(at: connection.deadline))
        #expect(received()?.hasPrefix("HTTP/1.1 504 Gateway Timeout\r\n") == true)
        connection.respond(.text("late"), at: connection.deadline)
        #expect(received() == nil)
    }

    @Test func idleConnectionStaysOpenUntilIdleTimeout() {
        send("GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        #expect(yieldsRequest(at: start))
        connection.respond(.text("live\n"), at: start)
        #expect(isWaiting(at: start))
        #expect(connection.deadline == start + AdminLimits.idleTimeout)
        send("GET ")
        let now = start + .seconds(50)
        #expect(isWaiting(at: now))
        #expect(connection.deadline == now + AdminLimits.headTimeout)
    }

    private func startRequest() -> PendingRequest? {
        send("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
        guard case .request(let request) = connection.advance(fields, at: start) else { return nil }
        return request.pending
    }

    @Test func aTimeoutAbandonsTheRequest() {
        let request = startRequest()
        connection.expire(at: connection.deadline)
        #expect(request?.isAbandoned == true)
    }

    @Test(arguments: [false, true]) func onlyALateHalfCloseAbandonsTheRequest(isLate: Bool) {
        let request = startRequest()
        if !isLate { connection.detectHangUp(.peerClosed, at: start) }
        connection.detectHangUp(.peerClosed, at: start + AdminLimits.halfCloseWindow)
        #expect(request?.isAbandoned == isLate)
    }

    @Test func closesWhenClientDisconnects() {
        send("GET /li")
        shutdown(pair.client.raw, Int32(SHUT_WR))
        #expect(isClosing(at: start))
    }
}
