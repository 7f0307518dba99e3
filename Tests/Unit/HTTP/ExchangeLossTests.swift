import HTTP
import Testing

/// Tests what happens to an exchange when the client or the backend disconnects.
@Suite struct ExchangeLossTests {
    @Test func backendCloseTruncatesFixedLengthBody() {
        var exchange = Exchange.awaiting(.get)
        _ = exchange.handle(.response(.ok(.length(10))))
        #expect(exchange.handle(.backendEOF(.possiblyReceived)) == [.discardBackend, .truncate])
    }

    @Test func backendResetTruncatesCloseDelimitedBody() {
        var exchange = Exchange.awaiting(.get)
        _ = exchange.handle(.response(.ok(.untilClose)))
        #expect(exchange.handle(.backendLost(.possiblyReceived)) == [.discardBackend, .truncate])
    }

    @Test func lostClientFreesTheBackend() {
        for initial in [Exchange.awaiting(.get), Exchange.responding(.get, .length(5))] {
            var exchange = initial
            #expect(exchange.handle(.clientLost) == [.discardBackend, .abandon])
            #expect(exchange.isFinished)
        }
    }

    @Test func clientThatDoesNotReadIsReset() {
        var exchange = Exchange.responding(.get, .length(5))
        #expect(exchange.handle(.timeout(.clientWrite)) == [.discardBackend, .abandon])
    }

    @Test func halfClosedClientGetsItsResponse() {
        var exchange = Exchange.awaiting(.get)
        #expect(exchange.handle(.clientEOF) == [])
        _ = exchange.handle(.response(.ok(.length(0))))
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.poolBackend, .endResponse, .end])
    }

    @Test func clientCloseWithinBodyGets400() {
        var exchange = Exchange.awaiting(.post(.length(5)))
        #expect(exchange.handle(.clientEOF) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse == .incompleteRequest)
    }

    @Test func clientCloseWithinBodyTruncatesResponse() {
        var exchange = Exchange.responding(.post(.length(5)), .length(5))
        #expect(exchange.handle(.clientEOF) == [.discardBackend, .truncate])
    }
}
