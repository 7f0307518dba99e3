import HTTP
import Testing

/// Tests the framing of responses to the client, and whether the connection accepts another request.
@Suite struct HTTP1SessionTests {
    @Test func staysOpenForTheNextRequest() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(.length(2))))
        #expect(client.response.framing == .length(2))
        #expect(!client.response.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .keepAlive)
    }

    @Test(arguments: [BodyFraming.chunked, .untilClose])
    func unknownLengthIsChunkedForHTTP11(framing: BodyFraming) {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(framing)))
        #expect(client.response.framing == .chunked)
        #expect(!client.response.announcesClose)
    }

    @Test(arguments: [BodyFraming.chunked, .untilClose])
    func unknownLengthEndsWithTheConnectionForHTTP10(framing: BodyFraming) {
        var client = SimulatedHTTP1Connection.awaiting(.get.http10(persistent: true))
        client.handle(.response(.ok(framing)))
        #expect(client.response.framing == .untilClose)
        #expect(client.response.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func knownLengthKeepsAPersistentHTTP10Client() {
        var client = SimulatedHTTP1Connection.awaiting(.get.http10(persistent: true))
        client.handle(.response(.ok(.length(1))))
        #expect(!client.response.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .keepAlive)
    }

    @Test func clientThatAsksForCloseGetsIt() {
        var client = SimulatedHTTP1Connection.awaiting(.get.closing)
        client.handle(.response(.ok(.length(0))))
        #expect(client.response.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func closeIsEvaluatedPerRequest() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(.length(0))))
        client.handle(.responseEnd(isClean: true))
        client.startRequest(.awaiting(.get.closing))
        client.handle(.response(.ok(.length(0))))
        #expect(client.response.announcesClose)
    }

    @Test func drainIsAnnounced() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.drain()
        client.handle(.response(.ok(.length(0))))
        #expect(client.response.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func drainAfterTheHeadStillClosesAfterTheResponse() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(.length(1))))
        #expect(!client.response.announcesClose)
        client.drain()
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    @Test func halfClosedClientGetsItsResponse() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        #expect(client.handle(.clientEOF) == [])
        client.handle(.response(.ok(.length(0))))
        #expect(client.response.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .close)
    }

    /// After a head that was not parsed, the start of the next request is unknown.
    @Test func unparsedHeadGetsResponseAndClose() {
        for event in [ExchangeEvent.invalidRequest(.repeatedHost), .timeout(.request)] {
            var client = SimulatedHTTP1Connection.awaiting(.get)
            client.handle(.response(.ok(.length(0))))
            client.handle(.responseEnd(isClean: true))
            client.startRequest(.forUnparsedHead)
            client.handle(event)
            #expect(client.response.announcesClose)
            #expect(client.next == .close)
        }
    }

    @Test func localResponseKeepsConnection() {
        var client = SimulatedHTTP1Connection(.get)
        client.handle(.unroutable)
        #expect(!client.response.announcesClose)
        #expect(client.next == .keepAlive)
    }

    @Test func localResponseWithUnreadBodyCloses() {
        var client = SimulatedHTTP1Connection(.post(.length(5)))
        client.handle(.unroutable)
        #expect(client.response.announcesClose)
        #expect(client.next == .close)
    }

    /// The worker may drop the local response while interim responses are still being sent, so no other response may
    /// follow.
    @Test func localResponseAfterInterimResponseCloses() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.status(103, .none)))
        client.handle(.timeout(.responseHead))
        #expect(client.next == .close)
    }

    @Test func earlyResponseCloses() {
        var client = SimulatedHTTP1Connection.awaiting(.post(.length(5)))
        client.handle(.response(.status(413, .length(0))))
        #expect(client.response.announcesClose)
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

    @Test func responseAfterCompleteBodyKeepsConnection() {
        var client = SimulatedHTTP1Connection.awaiting(.post(.length(5)).expectingContinue)
        client.handle(.response(.status(100, .none)))
        client.handle(.requestEnd)
        client.handle(.response(.ok(.length(0))))
        #expect(!client.response.announcesClose)
        client.handle(.responseEnd(isClean: true))
        #expect(client.next == .keepAlive)
    }

    @Test func truncatedFixedLengthBodyEndsInOrderlyClose() {
        var client = SimulatedHTTP1Connection.awaiting(.get)
        client.handle(.response(.ok(.length(10))))
        client.handle(.backendEOF(.possiblyReceived))
        #expect(client.next == .close)
    }

    @Test func truncatedCloseDelimitedBodyEndsInReset() {
        var client = SimulatedHTTP1Connection.awaiting(.get.http10(persistent: false))
        client.handle(.response(.ok(.chunked)))
        client.handle(.backendEOF(.possiblyReceived))
        #expect(client.next == .reset)
    }

    @Test func tunnelEndsWithTheConnection() {
        var client = SimulatedHTTP1Connection.awaiting(.get.upgrading)
        client.handle(.response(.status(101, .none)))
        #expect(!client.response.announcesClose)
        var lost = client
        client.handle(.timeout(.tunnel))
        #expect(client.next == .close)
        lost.handle(.backendLost(.possiblyReceived))
        #expect(lost.next == .reset)
    }
}
