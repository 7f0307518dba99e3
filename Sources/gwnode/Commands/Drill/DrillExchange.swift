import HTTP
import Posix

/// One test request of a failover drill. Its response accumulates in the socket's `input`.
struct DrillExchange {
    let socket: HTTPClientSocket
    private var unsentRequest: [UInt8]?

    /// Sends the request once the socket has connected.
    init(connecting socket: HTTPClientSocket, _ request: [UInt8]) {
        self.socket = socket
        unsentRequest = request
    }

    init(reusing socket: HTTPClientSocket, _ request: [UInt8]) throws(HTTPClientError) {
        self.socket = socket
        try socket.send(request)
    }

    /// Does what is possible without blocking.
    mutating func advance() throws(HTTPClientError) {
        if Poll.wait(for: socket.descriptor, socket.interest, until: .zero).isEmpty { return }
        if let request = unsentRequest {
            guard try socket.continueConnecting() else { return }
            unsentRequest = nil
            try socket.send(request)
        }
        _ = try socket.receive()
    }
}
