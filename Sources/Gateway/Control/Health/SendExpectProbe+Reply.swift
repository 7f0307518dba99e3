import Model

extension HealthCheck.SendExpectProbe {
    private static let maxQuotedBytes = 80

    /// Judges the bytes that have arrived so far. Returns nil if more are needed, or if there are none at the end.
    ///
    /// - Parameter isComplete: Whether the connection has ended or timed out.
    package func result(of reply: [UInt8], isComplete: Bool) -> HealthProbeResult? {
        if expect.isEmpty { return .connected }
        if reply.prefix(Self.maxReplyBytes).firstRange(of: expect) != nil { return .expectedReply }
        guard reply.count >= Self.maxReplyBytes || isComplete && !reply.isEmpty else { return nil }
        // Servers quote commands that they do not understand.
        if send.refersToSecrets { return .unexpectedReply(nil) }
        let line = reply.prefix(Self.maxQuotedBytes).prefix { $0 != 0x0d && $0 != 0x0a }
        let printable = line.map { (byte: UInt8) in (0x20..<0x7f).contains(byte) ? byte : UInt8(ascii: ".") }
        return .unexpectedReply(String(decoding: printable, as: UTF8.self))
    }
}
