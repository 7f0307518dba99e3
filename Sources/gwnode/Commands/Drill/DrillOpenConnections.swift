import HTTP
import Posix

/// The outcome for the connections that were open during a fault.
package struct DrillSurvival: Equatable, Sendable, Encodable {
    /// The connections whose next request was answered.
    package var survived: Int
    /// The connections that were closed or reset, so that their clients knew to reconnect.
    package var closed: Int
    /// The connections whose next request got neither a response nor a reset.
    package var timedOut: Int

    package init(survived: Int = 0, closed: Int = 0, timedOut: Int = 0) {
        self.survived = survived
        self.closed = closed
        self.timedOut = timedOut
    }

    var total: Int { survived + closed + timedOut }

    static func + (one: Self, other: Self) -> Self {
        Self(
            survived: one.survived + other.survived, closed: one.closed + other.closed,
            timedOut: one.timedOut + other.timedOut)
    }
}

/// Keep-alive connections that send one request before a drill's fault, and another one after it.
struct DrillOpenConnections {
    private static let responseTimeout = Nanoseconds.seconds(3)

    private let request: [UInt8]
    private var sockets: [HTTPClientSocket] = []

    /// Opens up to `count` connections. Those whose first request fails are left out.
    init(to listener: DrillListener, count: Int, _ signalHandler: DrillSignalHandler) throws(FailoverDrillError) {
        // The response to HEAD has no body, so the connection is idle however large the page is.
        let request = Array("HEAD / HTTP/1.1\r\nHost: \(listener.authority)\r\nUser-Agent: gwnode-drill\r\n\r\n".utf8)
        self.request = request
        let exchanges = (0..<count).compactMap { _ in try? DrillExchange(connecting: listener.connect(), request) }
        sockets = try Self.complete(exchanges, signalHandler).answered
    }

    /// Forgets the connections that have already ended, so that the fault is not blamed for them.
    mutating func removeClosed() { sockets = sockets.filter(Self.isIdle) }

    /// Sends the second request on each connection and waits for the outcomes.
    func check(_ signalHandler: DrillSignalHandler) throws(FailoverDrillError) -> DrillSurvival {
        let exchanges = sockets.filter(Self.isIdle).compactMap { try? DrillExchange(reusing: $0, request) }
        let (answered, timedOut) = try Self.complete(exchanges, signalHandler)
        return DrillSurvival(
            survived: answered.count, closed: sockets.count - answered.count - timedOut, timedOut: timedOut)
    }

    private static func isIdle(_ socket: HTTPClientSocket) -> Bool {
        (try? socket.receive()) != nil && !socket.isAtEOF && socket.input.isEmpty
    }

    private static func complete(_ exchanges: [DrillExchange], _ signalHandler: DrillSignalHandler)
        throws(FailoverDrillError) -> (answered: [HTTPClientSocket], timedOut: Int)
    {
        let deadline = Instant.now() + responseTimeout
        var pending = exchanges
        var answered: [HTTPClientSocket] = []
        while !pending.isEmpty, Instant.now() < deadline {
            try signalHandler.wait(milliseconds: 2)
            var stillPending: [DrillExchange] = []
            for var exchange in pending {
                do throws(HTTPClientError) {
                    try exchange.advance()
                    if try takeResponse(from: exchange.socket) {
                        answered.append(exchange.socket)
                    } else if !exchange.socket.isAtEOF {
                        stillPending.append(exchange)
                    }
                } catch { continue }
            }
            pending = stillPending
        }
        return (answered, pending.count)
    }

    /// Consumes the response heads that have arrived. Returns whether the final one was among them.
    private static func takeResponse(from socket: HTTPClientSocket) throws(HTTPClientError) -> Bool {
        let fields = HeaderFieldTable()
        while true {
            var progress = HeadParseProgress()
            let parsed = socket.input.withUnsafeBytes {
                ResponseParser.parse($0, to: .head, fields: fields, progress: &progress)
            }
            switch parsed {
            case .incomplete: return false
            case .invalid(let error): throw .invalidResponse(error)
            case .complete(let head):
                socket.input.removeFirst(head.byteCount)
                if !head.traits.isInterim { return true }
            }
        }
    }
}
