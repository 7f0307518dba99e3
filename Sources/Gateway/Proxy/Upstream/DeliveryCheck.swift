import Posix

/// Watches a request whose response is late. It finds connections that are lost, and backends that are alive although they
/// answer nothing.
struct DeliveryCheck {
    enum Verdict {
        case lost
        case checkAgain
        case done
    }

    /// This allows for two retransmissions.
    static var firstDelay: Nanoseconds { .milliseconds(750) }
    static var interval: Nanoseconds { .milliseconds(200) }
    /// A request that is older than this no longer shows that its backend is busy, because it may also hang.
    private static var maximumAge: Nanoseconds { .seconds(10) }

    private(set) var isProbing: Bool = false

    /// Checks a request that a pooled connection has yet to deliver.
    static func checkUnacknowledged(on descriptor: Int32) -> Verdict {
        DeadPeerDetection.isRetransmitting(descriptor) ? .lost : .checkAgain
    }

    /// Checks the connection of an HTTP/2 stream, whose acknowledgements cannot be attributed to a request.
    static func checkStream(on descriptor: Int32) -> Verdict {
        guard DeadPeerDetection.isRetransmitting(descriptor) else { return .done }
        // An ACK for earlier data may have arrived just after the request was sent.
        return DeadPeerDetection.timeSinceAcknowledgement(descriptor) >= firstDelay ? .lost : .checkAgain
    }

    mutating func probeLiveness(on descriptor: Int32, _ attempts: Attempts, at now: Instant) -> Verdict {
        guard let counters = attempts.backend?.pointee.counters, now - attempts.current.startedAt < Self.maximumAge
        else {
            if isProbing { stopProbing(descriptor) }
            return .done
        }
        if !isProbing {
            guard counters.pointee.admitsLivenessProbe(at: now) else { return .done }
            DeadPeerDetection.startProbing(descriptor)
            isProbing = true
        }
        counters.pointee.recordHeldRequest(at: now - DeadPeerDetection.timeSinceAcknowledgement(descriptor))
        return .checkAgain
    }

    mutating func stopProbing(_ descriptor: Int32) {
        DeadPeerDetection.stopProbing(descriptor)
        isProbing = false
    }
}
