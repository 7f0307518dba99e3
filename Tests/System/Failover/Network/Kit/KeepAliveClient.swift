import Posix

/// A client that sends numbered requests on demand, on one persistent connection.
struct KeepAliveClient {
    enum Outcome {
        case responded
        /// The client saw the connection close or reset.
        case closed
        /// The gateway responded that it has cut the request for a move.
        case interrupted
        case wrongResponse
        /// Neither a response nor a close arrived before the timeout.
        case timedOut
    }

    private let connection: BlockingConnection
    private var number: UInt32
    private var request = NumberedRequest(.small, 0)
    private(set) var waitTime = Nanoseconds.zero

    init?(to address: SocketAddress, number: UInt32) {
        guard let connection = BlockingConnection(to: address) else { return nil }
        self.connection = connection
        self.number = number
    }

    mutating func roundTrip(_ kind: NumberedRequest.Kind) -> Outcome {
        send(kind)
        return receive()
    }

    mutating func send(_ kind: NumberedRequest.Kind) {
        number += 1_000_000
        request = NumberedRequest(kind, number)
        // A failed send shows up in the next call of `receive`.
        _ = connection.send(request.bytes)
    }

    mutating func receive() -> Outcome {
        let start = Instant.now()
        defer { waitTime = .now() - start }
        if let response = connection.receive() {
            if String(decoding: response.body.prefix(256), as: UTF8.self).contains("moved to another node") {
                return .interrupted
            }
            return NumberedRequest.bytesEqual(response.body, request.responseBody) ? .responded : .wrongResponse
        }
        return connection.hasTimedOut ? .timedOut : .closed
    }
}
