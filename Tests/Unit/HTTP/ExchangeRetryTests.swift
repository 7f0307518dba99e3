import HTTP
import Testing

/// Tests when a request may be retried.
@Suite struct ExchangeRetryTests {
    @Test(arguments: [HTTPMethod.get, .post])
    func refusedConnectionGoesToAnotherBackend(method: HTTPMethod) {
        var exchange = Exchange(.of(method, .none))
        #expect(exchange.handle(.connectFailed) == [.discardBackend, .retry])
        #expect(exchange.handle(.connected) == .forwardRequest)
    }

    @Test func limitsRetriesOfPossiblyDeliveredRequest() {
        var exchange = Exchange.awaiting(.get)
        for _ in 0..<Exchange.maxResends {
            #expect(exchange.handle(.backendLost(.possiblyReceived)) == [.discardBackend, .retry])
            _ = exchange.handle(.connected)
        }
        #expect(exchange.handle(.backendLost(.possiblyReceived)) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse == .backendLost)
    }

    @Test func retriesUndeliveredRequestUntilNoBackendIsLeft() {
        var exchange = Exchange(.post(.none))
        for _ in 0..<1000 { #expect(exchange.handle(.connectFailed) == [.discardBackend, .retry]) }
        #expect(exchange.handle(.unavailable) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse == .backendUnreachable)
    }

    @Test func reportsLastFailureWhenNoBackendIsLeft() {
        var exchange = Exchange(.get)
        _ = exchange.handle(.timeout(.connect))
        #expect(exchange.handle(.unavailable) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse == .connectTimeout)
        #expect(exchange.localResponse.status == 504)
    }

    @Test(arguments: HTTPMethod.allCases)
    func lostConnectionIsRetriedForIdempotentMethodsOnly(method: HTTPMethod) {
        var exchange = Exchange.awaiting(.of(method, .none))
        let actions = exchange.handle(.backendLost(.possiblyReceived))
        #expect(actions.contains(.retry) == method.isIdempotent)
        if !method.isIdempotent { #expect(exchange.localResponse.status == 502) }
    }

    @Test(arguments: HTTPMethod.allCases)
    func unsentRequestIsRetriedForEveryMethod(method: HTTPMethod) {
        for event in [ExchangeEvent.backendEOF(.unsent), .backendLost(.unsent)] {
            var exchange = Exchange.awaiting(.of(method, .none))
            #expect(exchange.handle(event) == [.discardBackend, .retry])
        }
    }

    @Test func unacknowledgedPostIsRetriedAfterAFIN() {
        var exchange = Exchange.awaiting(.post(.none))
        #expect(exchange.handle(.backendEOF(.unacknowledged)) == [.discardBackend, .retry])
    }

    @Test func unacknowledgedPostIsNotRetriedAfterAReset() {
        var exchange = Exchange.awaiting(.post(.none))
        #expect(exchange.handle(.backendLost(.unacknowledged)) == [.discardBackend, .respond, .end])
    }

    @Test func nothingIsRetriedAfterFirstResponseByte() {
        var exchange = Exchange.awaiting(.get)
        #expect(exchange.handle(.responseStarted) == [])
        #expect(exchange.handle(.backendEOF(.possiblyReceived)) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse.status == 502)
    }

    @Test func nothingIsRetriedAfterAnInterimResponse() {
        var exchange = Exchange.awaiting(.of(.put, .length(5)).expectingContinue)
        _ = exchange.handle(.response(.status(100, .none)))
        #expect(!exchange.handle(.backendLost(.unsent)).contains(.retry))
    }

    @Test func requestWithoutReplayBufferIsNotRetried() {
        var exchange = Exchange.awaiting(.of(.put, .length(5)))
        _ = exchange.handle(.requestBody)
        _ = exchange.handle(.replayBufferDropped)
        #expect(exchange.handle(.backendLost(.possiblyReceived)) == [.discardBackend, .respond, .end])
    }

    @Test(arguments: HTTPMethod.allCases)
    func errorStatusIsRetriedForIdempotentMethodsOnly(method: HTTPMethod) {
        var exchange = Exchange.awaiting(.of(method, .none))
        #expect(exchange.canRetrySafely == method.isIdempotent)
        guard method.isIdempotent else { return }
        _ = exchange.handle(.responseStarted)
        #expect(exchange.canRetrySafely, "the client has been told nothing yet")
        #expect(exchange.handle(.retry(.backendRefused(503))) == [.discardBackend, .retry])
        #expect(exchange.handle(.unavailable) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse.status == 503)
    }

    @Test func noRetryAfterForwardedResponseOrWithoutReplayBuffer() {
        var exchange = Exchange.awaiting(.of(.put, .length(5)).expectingContinue)
        _ = exchange.handle(.response(.status(100, .none)))
        #expect(!exchange.canRetrySafely)
        exchange = Exchange.awaiting(.of(.put, .length(5)))
        _ = exchange.handle(.replayBufferDropped)
        #expect(!exchange.canRetrySafely)
        #expect(!Exchange.responding(.get, .length(5)).canRetrySafely)
    }

    @Test func totalTimeoutEndsRequestInEveryPhase() {
        var connecting = Exchange(.get)
        #expect(connecting.handle(.timeout(.total)) == [.discardBackend, .respond, .end])
        #expect(connecting.localResponse.status == 504)
        var awaiting = Exchange.awaiting(.get)
        #expect(awaiting.handle(.timeout(.total)) == [.discardBackend, .respond, .end])
        var responding = Exchange.responding(.get, .length(5))
        #expect(responding.handle(.timeout(.total)) == [.discardBackend, .truncate])
    }

    @Test func slowBackendIsNotRetried() {
        var exchange = Exchange.awaiting(.get)
        #expect(exchange.handle(.timeout(.responseHead)) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse.status == 504)
    }

    @Test func invalidResponseIsNotRetried() {
        var exchange = Exchange.awaiting(.get)
        #expect(
            exchange.handle(.invalidResponse(.repeatedContentLength)) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse.status == 502)
    }
}
