import Gateway
import Testing

/// Tests request bodies, early and interim responses, and upgrades.
@Suite struct ExchangeBodyTests {
    @Test func bodyWaitsForTheBackendThenGoesOn() {
        var exchange = Exchange(.post(.length(5)))
        #expect(exchange.handle(.requestBody) == [])
        #expect(exchange.handle(.connected) == .forwardRequest)
        #expect(exchange.handle(.requestBody) == .forwardRequestBody)
        #expect(exchange.handle(.requestEnd) == .forwardRequestBody)
        _ = exchange.handle(.response(.ok(.length(0))))
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.keepUpstream, .endResponse, .end])
    }

    @Test func lengthZeroNeedsNoEnd() {
        var exchange = Exchange.awaiting(.post(.length(0)))
        _ = exchange.handle(.response(.ok(.length(0))))
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.keepUpstream, .endResponse, .end])
    }

    @Test func earlyResponseIsForwardedAndTheBackendDiscarded() {
        var exchange = Exchange.awaiting(.post(.length(5)))
        #expect(exchange.handle(.response(.status(413, .length(0)))) == .forwardResponse)
        #expect(exchange.handle(.requestBody) == .forwardRequestBody)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.discardUpstream, .endResponse, .end])
    }

    @Test func earlyResponseThatOutlastsTheRequestKeepsTheBackend() {
        var exchange = Exchange.awaiting(.post(.length(5)))
        _ = exchange.handle(.response(.ok(.chunked)))
        _ = exchange.handle(.requestEnd)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.keepUpstream, .endResponse, .end])
    }

    @Test func continueIsPassedOn() {
        var exchange = Exchange.awaiting(.post(.length(5)).expecting)
        #expect(exchange.handle(.response(.status(100, .none))) == .forwardInterim)
        #expect(exchange.handle(.requestBody) == .forwardRequestBody)
        #expect(exchange.handle(.requestEnd) == .forwardRequestBody)
        #expect(exchange.handle(.response(.ok(.length(0)))) == .forwardResponse)
    }

    @Test func refusalInsteadOfContinueIsAnEarlyResponse() {
        var exchange = Exchange.awaiting(.post(.length(5)).expecting)
        #expect(exchange.handle(.response(.status(417, .length(0)))) == .forwardResponse)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.discardUpstream, .endResponse, .end])
    }

    @Test func interimResponsesAreNotForHTTP10() {
        var exchange = Exchange.awaiting(.get.http10(persistent: false))
        #expect(exchange.handle(.response(.status(103, .none))) == [])
        #expect(exchange.handle(.response(.ok(.length(0)))) == .forwardResponse)
    }

    @Test func interimResponsesWithoutEndAreAFault() {
        var exchange = Exchange.awaiting(.get)
        for _ in 0..<Exchange.maximumInterimResponses {
            #expect(exchange.handle(.response(.status(102, .none))) == .forwardInterim)
        }
        #expect(exchange.handle(.response(.status(102, .none))) == [.discardUpstream, .respond, .end])
        #expect(exchange.answer == .backendFaulty(.tooManyInterimResponses))
    }

    @Test func tunnelOpensAfter101AndClosesEachHalf() {
        var exchange = Exchange.awaiting(.get.upgrading)
        #expect(exchange.handle(.response(.status(101, .none))) == [.forwardResponse, .startTunnel])
        #expect(exchange.isTunnel)
        #expect(exchange.handle(.clientEnd) == .halfCloseUpstream)
        #expect(exchange.handle(.upstreamEnd(.possible)) == [.discardUpstream, .end])
    }

    @Test func tunnelEndsFromTheOtherSide() {
        var exchange = Exchange.awaiting(.get.upgrading)
        _ = exchange.handle(.response(.status(101, .none)))
        #expect(exchange.handle(.upstreamEnd(.possible)) == .halfCloseClient)
        #expect(exchange.handle(.clientEnd) == [.discardUpstream, .end])
    }

    @Test func lossTearsTheTunnelDown() {
        for event in [ExchangeEvent.clientLost, .upstreamLost(.possible)] {
            var exchange = Exchange.awaiting(.get.upgrading)
            _ = exchange.handle(.response(.status(101, .none)))
            #expect(exchange.handle(event) == [.discardUpstream, .abandon])
        }
    }

    @Test func idleTunnelEnds() {
        var exchange = Exchange.awaiting(.get.upgrading)
        _ = exchange.handle(.response(.status(101, .none)))
        #expect(exchange.handle(.timeout(.tunnel)) == [.discardUpstream, .end])
    }

    @Test func refusedUpgradeIsAnOrdinaryResponse() {
        var exchange = Exchange.awaiting(.get.upgrading)
        #expect(exchange.handle(.response(.ok(.length(0)))) == .forwardResponse)
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.keepUpstream, .endResponse, .end])
    }

    @Test func unaskedSwitchIsAFault() {
        var exchange = Exchange.awaiting(.get)
        #expect(exchange.handle(.response(.status(101, .none))) == [.discardUpstream, .respond, .end])
        #expect(exchange.answer == .backendFaulty(.unexpectedSwitch))
    }

    @Test func eventsOfTheWrongPhaseTrap() async {
        await #expect(processExitsWith: .failure) {
            var exchange = Exchange(RequestTraits())
            _ = exchange.handle(.responseBody)
        }
    }
}
