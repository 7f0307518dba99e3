import HTTP

/// A handle with which any thread can resume a request that is suspended between two steps of its route.
package struct SuspendedRequestHandle: Hashable, Sendable {
    package var worker: Int
    package var request: RequestSlot
    /// Identifies this suspension within its worker, and is never 0. It guards against resuming another request that
    /// has since reused the slot.
    package var suspensionID: UInt64

    package init(worker: Int, request: RequestSlot, suspensionID: UInt64) {
        self.worker = worker
        self.request = request
        self.suspensionID = suspensionID
    }
}

/// The result that a suspended request was waiting for, delivered when it is resumed.
package enum RequestResumeValue: Sendable {
    case rateLimit(RateLimitDecision)
    case credential(CredentialVerdict)
    case forwardAuth(ForwardAuthVerdict)
    case signIn(SignInResponse)
    /// Another request's cache fill has ended, or the wait for it has timed out.
    case cacheFill
    /// The request's `FileContext` has the result of a lookup.
    case fileLookup
}

/// The reason why a forward-auth server did not admit a request.
package enum ForwardAuthVerdict: Sendable {
    /// The forward-auth server has not rejected the request: it has not been queried yet, or it has identified the
    /// client.
    case unknown
    /// The server wants credentials, and has not said how to get them.
    case unauthenticated
    /// The client gets this response, with the header lines that the server sent for it.
    case decided(LocalResponse)
    case unverifiable
}

/// The result of verifying a credential that a request presents.
package enum CredentialVerdict: Sendable {
    /// The credential has not been checked yet.
    case unknown
    case valid, invalid
    /// The credential cannot be checked, because the JWT issuer's keys cannot be fetched or too many checks are queued.
    case unverifiable
}
