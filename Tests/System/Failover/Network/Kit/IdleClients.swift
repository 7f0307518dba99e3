import Glibc
import Posix
import Testing

/// A set of clients that each keep one connection open and send a request on demand.
struct IdleClients {
    /// The TCP options that a client negotiates. The raw value is the setting in `/proc/sys/net/ipv4/` to turn off.
    enum TCPVariant: String, CaseIterable {
        case standard = ""
        case withoutTimestamps = "tcp_timestamps"
        case withoutSelectiveAcknowledgements = "tcp_sack"
        case withoutWindowScaling = "tcp_window_scaling"

        /// Runs `body` with the sysctl set so that new connections use this variant.
        func apply<Result>(_ body: () throws -> Result) throws -> Result {
            if self == .standard { return try body() }
            try write("0")
            defer { try? write("1") }
            return try body()
        }

        private func write(_ value: String) throws {
            let raw = open("/proc/sys/net/ipv4/\(rawValue)", O_WRONLY | O_CLOEXEC)
            try #require(raw >= 0, "\(rawValue) can be set")
            let file = FileDescriptor(owning: raw)
            try #require(Glibc.write(file.raw, value, 1) == 1)
        }
    }

    private var connections: [BlockingConnection] = []
    private var requestCount: UInt32 = 0
    /// The longest time that one round of requests has taken so far.
    private(set) var maxLatency = Nanoseconds.zero

    /// Distributes `count` connections over the addresses and TCP variants. Half of them have a smaller receive buffer,
    /// and so a different window scale.
    init(_ count: Int, to addresses: [SocketAddress], _ variants: [TCPVariant] = [.standard]) throws {
        for (number, variant) in variants.enumerated() {
            try variant.apply {
                for client in stride(from: number, to: count, by: variants.count) {
                    let address = addresses[client / variants.count % addresses.count]
                    let window: Int32? = client / 2 % 2 == 0 ? nil : 16 << 10
                    connections.append(try #require(BlockingConnection(to: address, window: window)))
                }
            }
        }
    }

    /// Sends a uniquely numbered request on every connection, then checks all responses. Returns a description of each
    /// failure.
    mutating func requestOnAll() -> [String] {
        let start = Instant.now()
        let requests = connections.map { connection in
            requestCount += 1
            let request = NumberedRequest(.small, requestCount)
            return (connection, request, connection.send(request.bytes))
        }
        let problems = requests.compactMap { connection, request, isSent -> String? in
            guard isSent, let response = connection.receive() else {
                return "\(request.path) got no answer\(connection.hasTimedOut ? " in time" : "")"
            }
            return NumberedRequest.bytesEqual(response.body, request.responseBody)
                ? nil : "\(request.path) got \(response.startLine)"
        }
        maxLatency = max(maxLatency, .now() - start)
        return problems
    }
}
