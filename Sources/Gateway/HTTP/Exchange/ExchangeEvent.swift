/// An event that a worker reports to `Exchange`, the state machine of one request.
///
/// Drain a socket before reporting its EOF or loss, because a backend may send a response and then reset the
/// connection.
public enum ExchangeEvent: Sendable {
    // MARK: Events from the client

    /// The request head or the framing of the request body is malformed.
    case invalidRequest(HTTPError)
    /// A part of the body has arrived, or the gateway itself has asked for it.
    case requestBody
    /// The request body is complete. This is not reported for requests without a body.
    case requestEnd
    /// Request bytes that were already sent are no longer buffered, so the request cannot be retried.
    case replayBufferDropped
    /// The client has half-closed its connection. It will send nothing more, but may still read.
    case clientEOF
    /// The client reset the connection, or writing to it failed.
    case clientLost

    // MARK: Events from routing

    case unroutable
    case respondedLocally(LocalResponse)
    /// The client is served a cached response or a file. Report `responseEnd` once all of it has been sent.
    case servedFromCache
    /// No backend can take the request, or the request has used up its attempts or its time.
    case unavailable

    // MARK: Events from the backend

    /// A new or pooled backend connection is ready.
    case connected
    case connectFailed
    /// The first bytes of a response have arrived, but not yet its complete head.
    case responseStarted
    /// An interim or final response head was parsed. If a final response other than 101 has no body, report
    /// `responseEnd` next. If the head `confirmsUpload`, add the upload's progress, unless it must end with the response.
    case response(ResponseTraits, upload: UploadProgress? = nil)
    /// Report this before the end of a response that `hasOvertakenUpload`, and after each change while `awaitsUpload`.
    case uploadProgress(UploadProgress)
    case invalidResponse(HTTPError)
    case responseBody
    /// The response body is complete according to its framing. `isClean` is true if the whole request was written and
    /// no extra bytes followed the response.
    case responseEnd(isClean: Bool)
    /// The backend has closed its side of the connection. The payload says how much of the request may have reached it.
    case backendEOF(RequestDeliveryProgress)
    /// The backend reset the connection, or writing to it failed.
    case backendLost(RequestDeliveryProgress)

    /// The worker treats this attempt's response, or the lack of one, as a failure and retries on another backend.
    /// Report it only if `canRetrySafely` is true and another backend is available.
    case retry(LocalResponse)
    /// The backend's response means that the request may be retried whatever its method, such as a retryable gRPC
    /// status. Report it only if `canRetry` is true.
    case declinedByBackend

    case timeout(ExchangeTimeout)
}

/// How far a request got on a backend connection that died.
public enum RequestDeliveryProgress: Sendable, CaseIterable {
    /// No byte of the request was handed to the kernel.
    case unsent
    /// The backend's kernel has acknowledged no byte of the request (`tcpi_bytes_acked` is unchanged).
    case unacknowledged
    case possiblyReceived
}

/// What the backend does with the part of the request's body that the gateway has read.
public enum UploadProgress: Sendable {
    case caughtUp, blocked
    /// The backend does not want the rest.
    case refused
    /// The connection or stream can carry no more.
    case lost
}

public enum ExchangeTimeout: Sendable {
    /// The rest of the request did not arrive in time.
    case request
    case connect
    case responseHead
    case responseBody
    /// The exchange as a whole exceeded its time limit.
    case total
    /// The client stopped reading the response.
    case clientWrite
    case tunnel
}
