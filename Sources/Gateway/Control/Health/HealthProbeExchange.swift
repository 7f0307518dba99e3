import Model

/// The client side of a health check that needs several messages. It does no I/O: bytes go in and bytes come out.
package protocol HealthProbeExchange {
    /// Removes and returns the bytes that are ready to be sent. Some may remain after the result, to end the session.
    mutating func takeOutput() -> [UInt8]

    /// Processes bytes from the backend. Returns the result of the health check, or nil if more bytes are needed.
    mutating func receive(_ bytes: [UInt8]) -> HealthProbeResult?

    /// Whether a TLS handshake must follow the output so far. `didStartTLS` reports its end.
    var awaitsTLS: Bool { get }

    mutating func didStartTLS()

    func deallocate()
}

extension HealthProbeExchange {
    package var awaitsTLS: Bool { false }
    package func didStartTLS() {}
    package func deallocate() {}
}
