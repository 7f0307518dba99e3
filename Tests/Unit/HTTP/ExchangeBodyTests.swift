import HTTP
import Testing

/// Tests request bodies, early and interim responses, and upgrades.
@Suite struct ExchangeBodyTests {
    @Test func bodyIsForwardedOnceBackendIsConnected() {
        var exchange = Exchange(.post(.length(5)))
        #expect(exchange.handle(.requestBody) == [])
        #expect(exchange.handle(.connected) == .forwardRequest)
        #expect(exchange.handle(.requestBody) == .forwardRequestBody)
        #expect(exchange.handle(.requestEnd) == .forwardRequestBody)
        _ = exchange.handle(.response(.ok(.length(0))))
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.poolBackend, .endResponse, .end])
    }

    @Test func emptyBodyNeedsNoEndEvent() {
        var exchange = Exchange.awaiting(.post(.length(0)))
        _ = exchange.handle(.response(.ok(.length(0))))
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.poolBackend, .endResponse, .end])
    }

    @Test func earlyResponseIsForwardedAndTheBackendDiscarded() {
        var exchange = Exchange.awaiting(.post(.length(5)))
        #expect(exchange.handle(.response(.status(413, .length(0)))) == .forwardResponse)
        #expect(exchange.handle(.requestBody) == .forwardRequestBody)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.discardBackend, .endResponse, .end])
    }

    @Test func earlyResponseThatOutlastsTheRequestKeepsTheBackend() {
        var exchange = Exchange.awaiting(.post(.length(5)))
        _ = exchange.handle(.response(.ok(.chunked)))
        _ = exchange.handle(.requestEnd)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.poolBackend, .endResponse, .end])
    }

    @Test func forwards100Continue() {
        var exchange = Exchange.awaiting(.post(.length(5)).expectingContinue)
        #expect(exchange.handle(.response(.status(100, .none))) == [.forwardInterim, .readRequestBody])
        #expect(exchange.handle(.requestBody) == .forwardRequestBody)
        #expect(exchange.handle(.requestEnd) == .forwardRequestBody)
        #expect(exchange.handle(.response(.ok(.length(0)))) == .forwardResponse)
    }

    @Test func refusalInsteadOfContinueIsAnEarlyResponse() {
        var exchange = Exchange.awaiting(.post(.length(5)).expectingContinue)
        #expect(exchange.handle(.response(.status(417, .length(0)))) == .forwardResponse)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.discardBackend, .endResponse, .end])
    }

    @Test func dropsInterimResponsesForHTTP10() {
        var exchange = Exchange.awaiting(.get.http10(persistent: false))
        #expect(exchange.handle(.response(.status(103, .none))) == [])
        #expect(exchange.handle(.response(.ok(.length(0)))) == .forwardResponse)
    }

    @Test func tooManyInterimResponsesAreAnError() {
        var exchange = Exchange.awaiting(.get)
        for _ in 0..<Exchange.maxInterimResponses {
            #expect(exchange.handle(.response(.status(102, .none))) == .forwardInterim)
        }
        #expect(exchange.handle(.response(.status(102, .none))) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse == .malformedResponse(.tooManyInterimResponses))
    }

    @Test func tunnelOpensAfter101AndClosesEachHalf() {
        var exchange = Exchange.awaiting(.get.upgrading)
        #expect(exchange.handle(.response(.status(101, .none))) == [.forwardResponse, .startTunnel])
        #expect(exchange.isTunnel)
        #expect(exchange.handle(.clientEOF) == .halfCloseBackend)
        #expect(exchange.handle(.backendEOF(.possiblyReceived)) == [.discardBackend, .end])
    }

    @Test func backendCanCloseTunnelFirst() {
        var exchange = Exchange.awaiting(.get.upgrading)
        _ = exchange.handle(.response(.status(101, .none)))
        #expect(exchange.handle(.backendEOF(.possiblyReceived)) == .halfCloseClient)
        #expect(exchange.handle(.clientEOF) == [.discardBackend, .end])
    }

    @Test func connectionLossTearsDownTunnel() {
        for event in [ExchangeEvent.clientLost, .backendLost(.possiblyReceived)] {
            var exchange = Exchange.awaiting(.get.upgrading)
            _ = exchange.handle(.response(.status(101, .none)))
            #expect(exchange.handle(event) == [.discardBackend, .abandon])
        }
    }

    @Test func idleTunnelEnds() {
        var exchange = Exchange.awaiting(.get.upgrading)
        _ = exchange.handle(.response(.status(101, .none)))
        #expect(exchange.handle(.timeout(.tunnel)) == [.discardBackend, .end])
    }

    @Test func refusedUpgradeIsAnOrdinaryResponse() {
        var exchange = Exchange.awaiting(.get.upgrading)
        #expect(exchange.handle(.response(.ok(.length(0)))) == .forwardResponse)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.poolBackend, .endResponse, .end])
    }

    @Test func unsolicited101IsAnError() {
        var exchange = Exchange.awaiting(.get)
        #expect(exchange.handle(.response(.status(101, .none))) == [.discardBackend, .respond, .end])
        #expect(exchange.localResponse == .malformedResponse(.unexpectedSwitch))
    }

    @Test func eventsOfTheWrongPhaseTrap() async {
        await #expect(processExitsWith: .failure) {
            var exchange = Exchange(RequestTraits())
            _ = exchange.handle(.responseBody)
        }
    }
}
