import Gateway
import Testing

/// Tests the framing of responses to the client, and whether the connection accepts another request.
@Suite struct HTTP1SessionTests {
    @Test func staysOpenForTheNextRequest() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(.length(2))))
        #expect(client.reply.framing == .length(2))
        #expect(!client.reply.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .request)
    }

    @Test(arguments: [BodyFraming.chunked, .untilClose])
    func unknownLengthIsChunkedForHTTP11(framing: BodyFraming) {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(framing)))
        #expect(client.reply.framing == .chunked)
        #expect(!client.reply.announcesClose)
    }

    @Test(arguments: [BodyFraming.chunked, .untilClose])
    func unknownLengthEndsWithTheConnectionForHTTP10(framing: BodyFraming) {
        var client = SimulatedHTTP1Connection.awaiting(.get.http10(persistent: true))
        client.handle(.response(.ok(framing)))
        #expect(client.reply.framing == .untilClose)
        #expect(client.reply.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func knownLengthKeepsAPersistentHTTP10Client() {
        var client = SimulatedHTTP1Connection.awaiting(.get.http10(persistent: true))
        client.handle(.response(.ok(.length(1))))
        #expect(!client.reply.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .request)
    }

    @Test func clientThatAsksForCloseGetsIt() {
        var client = SimulatedHTTP1Connection.awaiting(.get.closing)
        client.handle(.response(.ok(.length(0))))
        #expect(client.reply.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func closeIsAskedForByEachRequestAnew() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(.length(0))))
        client.handle(.responseEnd(isClean: true))
        client.ask(.awaiting(.get.closing))
        client.handle(.response(.ok(.length(0))))
        #expect(client.reply.announcesClose)
    }

    @Test func drainIsAnnounced() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.drain()
        client.handle(.response(.ok(.length(0))))
        #expect(client.reply.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func drainAfterTheHeadStillClosesAfterTheResponse() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(.length(1))))
        #expect(!client.reply.announcesClose)
        client.drain()
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func halfClosedClientGetsItsResponse() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        #expect(client.handle(.clientEnd) == [])
        client.handle(.response(.ok(.length(0))))
        #expect(client.reply.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    /// After a head that was not parsed, the start of the next request is unknown.
    @Test func unreadHeadIsAnsweredAndTheConnectionClosed() {
        for event in [ExchangeEvent.invalidRequest(.repeatedHost), .timeout(.request)] {
            var client = SimulatedHTTP1Connection.awaiting(.get)
            client.handle(.response(.ok(.length(0))))
            client.handle(.responseEnd(isClean: true))
            client.ask(.ofUnreadHead)
            client.handle(event)
            #expect(client.reply.announcesClose)
            #expect(client.next == .close)
        }
    }

    @Test func ownAnswerKeepsTheConnection() {
        var client = SimulatedHTTP1Connection(.get)
        client.handle(.unroutable)
        #expect(!client.reply.announcesClose)
        #expect(client.next == .request)
    }

    @Test func ownAnswerInFrontOfAnUnreadBodyCloses() {
        var client = SimulatedHTTP1Connection(.post(.length(5)))
        client.handle(.unroutable)
        #expect(client.reply.announcesClose)
        #expect(client.next == .close)
    }

    /// The worker may drop the local response while interim responses are still being sent, so no other response may
    /// follow.
    @Test func ownAnswerBehindAnInterimResponseCloses() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.status(103, .none)))
        client.handle(.timeout(.responseHead))
        #expect(client.next == .close)
    }

    @Test func earlyResponseCloses() {
        var client = SimulatedHTTP1Connection.awaiting(.post(.length(5)))
        client.handle(.response(.status(413, .length(0))))
        #expect(client.reply.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func earlyResponseThatOutlastsTheRequestStillClosesAsAnnounced() {
        var client = SimulatedHTTP1Connection.awaiting(.post(.length(5)))
        client.handle(.response(.ok(.chunked)))
        client.handle(.requestEnd)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func responseBehindTheWholeBodyKeepsTheConnection() {
        var client = SimulatedHTTP1Connection.awaiting(.post(.length(5)).expecting)
        client.handle(.response(.status(100, .none)))
        client.handle(.requestEnd)
        client.handle(.response(.ok(.length(0))))
        #expect(!client.reply.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .request)
    }

    @Test func countedBodyCutShortEndsInAnOrderlyClose() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(.length(10))))
        client.handle(.upstreamEnd(.possible))
        #expect(client.next == .close)
    }

    @Test func uncountedBodyCutShortEndsInAReset() {
        var client = SimulatedHTTP1Connection.awaiting(.get.http10(persistent: false))
        client.handle(.response(.ok(.chunked)))
        client.handle(.upstreamEnd(.possible))
        #expect(client.next == .reset)
    }

    @Test func tunnelEndsWithTheConnection() {
        var client = SimulatedHTTP1Connection.awaiting(.get.upgrading)
        client.handle(.response(.status(101, .none)))
        #expect(!client.reply.announcesClose)
        var lost = client
        client.handle(.timeout(.tunnel))
        #expect(client.next == .close)
        lost.handle(.upstreamLost(.possible))
        #expect(lost.next == .reset)
    }
}
