import HTTP
import Model

extension HealthCheck.SendExpectProbe {
    /// Judges the bytes that have arrived so far. Returns nil if more are needed, or if there are none at the end.
    ///
    /// - Parameter isComplete: Whether the connection has ended or timed out.
    package func result(of reply: [UInt8], isComplete: Bool) -> HealthProbeResult? {
        if expect.isEmpty { return .connected }
        return search(reply, for: expect, isComplete: isComplete && !reply.isEmpty, mayQuote: !send.refersToSecrets)
    }
}

extension HealthCheck.HTTPProbe {
    static let defaultUserAgent = "gwnode-health"

    var userAgent: String { fields.first { $0.name.lowercased() == "user-agent" }?.value ?? Self.defaultUserAgent }

    var otherFields: [HTTPClientRequest.Field] {
        let fields = fields.filter { $0.name.lowercased() != "user-agent" }
        return fields.contains { $0.name.lowercased() == "accept" } ? fields : [("Accept", "*/*")] + fields
    }

    /// Judges a response by the part of its body that has arrived so far. Returns nil if more is needed.
    package func result(status: Int, body: [UInt8] = [], isComplete: Bool = false) -> HealthProbeResult? {
        let isExpected = statuses.contains { $0.contains(status) }
        guard isExpected, !expect.isEmpty else { return .status(status, isExpected: isExpected) }
        let mayQuote = headers.allSatisfy { $0.value.secretNames.isEmpty }
        return search(body, for: expect, isComplete: isComplete, mayQuote: mayQuote)
    }
}

/// - Parameter mayQuote: False if the check has sent a secret, because servers quote what they do not understand.
private func search(_ reply: [UInt8], for text: [UInt8], isComplete: Bool, mayQuote: Bool) -> HealthProbeResult? {
    if reply.prefix(HealthCheck.maxReplyBytes).firstRange(of: text) != nil { return .expectedReply }
    guard reply.count >= HealthCheck.maxReplyBytes || isComplete else { return nil }
    return .unexpectedReply(mayQuote ? HealthProbeResult.firstLine(of: reply) : nil)
}
