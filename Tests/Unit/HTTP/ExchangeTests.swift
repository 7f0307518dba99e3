import HTTP
import Testing

/// Tests the outcome of a request, the reuse of its backend connection, and local responses.
@Suite struct ExchangeTests {
    @Test func getThroughAPersistentBackend() {
        var exchange = Exchange(.get)
        #expect(exchange.handle(.connected) == .forwardRequest)
        #expect(exchange.handle(.response(.ok(.length(2)))) == .forwardResponse)
        #expect(exchange.handle(.responseBody) == .forwardResponseBody)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.poolBackend, .endResponse, .end])
        #expect(exchange.isFinished)
    }

    /// Only an assertion catches this event, so the test fails in a build that has assertions disabled.
    @Test func eventAfterTheEndFailsAnAssertion() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            var exchange = Exchange.forUnparsedHead
            _ = exchange.handle(.invalidRequest(.repeatedHost))
            _ = exchange.handle(.connected)
        }
        #expect(result?.standardErrorContent.contains("after the exchange finished".utf8) == true)
    }

    @Test func isSmall() { #expect(MemoryLayout<Exchange>.size <= 80) }

    @Test func backendCloseEndsCloseDelimitedBody() {
        var exchange = Exchange.awaiting(.get)
        _ = exchange.handle(.response(.ok(.untilClose)))
        #expect(exchange.handle(.backendEOF(.possiblyReceived)) == [.discardBackend, .endResponse, .end])
    }

    @Test func backendThatAsksForCloseIsDiscarded() {
        var exchange = Exchange.awaiting(.get)
        var response = ResponseTraits.ok(.length(0))
        response.isPersistent = false
        _ = exchange.handle(.response(response))
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.discardBackend, .endResponse, .end])
    }

    @Test func excessResponseBytesDiscardBackendConnection() {
        var exchange = Exchange.awaiting(.get)
        _ = exchange.handle(.response(.ok(.length(1))))
        #expect(exchange.handle(.responseEnd(isClean: false)) == [.discardBackend, .endResponse, .end])
    }

    @Test func invalidHeadGets400() {
        var exchange = Exchange.forUnparsedHead
        #expect(exchange.handle(.invalidRequest(.repeatedHost)) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse.status == 400)
        #expect(exchange.request.method == .get, "the answer has a body")
    }

    @Test func invalidBodyBeforeResponseGetsLocalResponse() {
        var exchange = Exchange.awaiting(.post(.chunked))
        #expect(exchange.handle(.invalidRequest(.invalidChunkSize)) == [.discardBackend, .respond, .end])
    }

    @Test func invalidBodyTruncatesResponseInProgress() {
        var exchange = Exchange.awaiting(.post(.chunked))
        _ = exchange.handle(.response(.ok(.length(5))))
        #expect(exchange.handle(.invalidRequest(.invalidChunkSize)) == [.discardBackend, .truncate])
    }

    @Test func slowRequestGets408() {
        for prepared in [Exchange.forUnparsedHead, .awaiting(.post(.length(5)))] {
            var exchange = prepared
            #expect(exchange.handle(.timeout(.request)) == [.discardBackend, .respond, .end])
            #expect(exchange.localResponse.status == 408)
        }
    }

    @Test func requestWithoutRouteGets404() {
        var exchange = Exchange(.get)
        #expect(exchange.handle(.unroutable) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse.status == 404)
    }

    @Test func requestWithoutBackendGets503() {
        var exchange = Exchange(.get)
        #expect(exchange.handle(.unavailable) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse.status == 503)
    }
}
