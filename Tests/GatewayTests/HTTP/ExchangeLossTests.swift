import Gateway
import Testing

/// Tests what happens to an exchange when the client or the backend disconnects.
@Suite struct ExchangeLossTests {
    @Test func bodyIsCutShort() {
        var exchange = Exchange.awaiting(.get)
        _ = exchange.handle(.response(.ok(.length(10))))
        #expect(exchange.handle(.upstreamEnd(.possible)) == [.discardUpstream, .cutShort])
    }

    @Test func resetOfAnUncountedBodyIsNoEnd() {
        var exchange = Exchange.awaiting(.get)
        _ = exchange.handle(.response(.ok(.untilClose)))
        #expect(exchange.handle(.upstreamLost(.possible)) == [.discardUpstream, .cutShort])
    }

    @Test func lostClientFreesTheBackend() {
        for prepare in [Exchange.awaiting(.get), Exchange.replying(.get, .length(5))] {
            var exchange = prepare
            #expect(exchange.handle(.clientLost) == [.discardUpstream, .abandon])
            #expect(exchange.isOver)
        }
    }

    @Test func clientThatDoesNotReadIsReset() {
        var exchange = Exchange.replying(.get, .length(5))
        #expect(exchange.handle(.timeout(.clientWrite)) == [.discardUpstream, .abandon])
    }

    @Test func halfClosedClientGetsItsResponse() {
        var exchange = Exchange.awaiting(.get)
        #expect(exchange.handle(.clientEnd) == [])
        _ = exchange.handle(.response(.ok(.length(0))))
        #expect(exchange.handle(.responseEnd(isClean: true)) == [.keepUpstream, .endResponse, .end])
    }

    @Test func clientThatEndsWithinItsBodyGets400() {
        var exchange = Exchange.awaiting(.post(.length(5)))
        #expect(exchange.handle(.clientEnd) == [.discardUpstream, .respond, .end])
        #expect(exchange.answer == .incompleteRequest)
    }

    @Test func clientThatEndsWithinItsBodyDuringTheReply() {
        var exchange = Exchange.replying(.post(.length(5)), .length(5))
        #expect(exchange.handle(.clientEnd) == [.discardUpstream, .cutShort])
    }
}
