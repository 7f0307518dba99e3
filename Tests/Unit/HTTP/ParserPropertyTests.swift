import HTTP
import Posix
import Testing

@testable import GatewayTestKit

/// Tests properties that hold for every input: the result does not depend on how the bytes are split, nothing traps,
/// and a forwarded message parses to the same meaning.
@Suite struct ParserPropertyTests {
    private static let seeds: [UInt64] = (1...6).map { $0 * 7919 }

    @Test(arguments: seeds)
    func splittingRequestChangesNothing(seed: UInt64) throws {
        var random = MessageMutator(seed: seed)
        for vector in try VectorFile.load("requests.vectors") {
            let whole = Message(vector.message)
            let expected = whole.parseRequest()
            let pieces = Message(vector.message)
            let found = pieces.parseInPieces(&random) { buffer, progress in
                RequestParser.parse(buffer, fields: pieces.fields, progress: &progress)
            }
            #expect("\(found)" == "\(expected)", "seed \(seed): \(vector.name)")
        }
    }

    @Test(arguments: seeds)
    func splittingResponseChangesNothing(seed: UInt64) throws {
        var random = MessageMutator(seed: seed)
        for vector in try VectorFile.load("responses.vectors") {
            let method = try #require(HTTPMethod(named: vector.method))
            let expected = Message(vector.message).parseResponse(to: method)
            let pieces = Message(vector.message)
            let found = pieces.parseInPieces(&random) { buffer, progress in
                ResponseParser.parse(
                    UnsafeRawBufferPointer(buffer), to: method, fields: pieces.fields, progress: &progress)
            }
            #expect("\(found)" == "\(expected)", "seed \(seed): \(vector.name)")
        }
    }

    @Test(arguments: seeds)
    func splittingBodyChangesNothing(seed: UInt64) throws {
        var random = MessageMutator(seed: seed)
        for vector in try VectorFile.load("requests.vectors") {
            let message = Message(vector.message)
            guard case .complete(let head) = message.parseRequest() else { continue }
            checkBody(message, head.traits.framing, of: .client, from: head.byteCount, &random, vector.name)
        }
        for vector in try VectorFile.load("responses.vectors") {
            let message = Message(vector.message)
            guard case .complete(let head) = message.parseResponse(to: .get) else { continue }
            checkBody(message, head.traits.framing, of: .backend, from: head.byteCount, &random, vector.name)
        }
    }

    private func checkBody(
        _ message: Message, _ framing: BodyFraming, of sender: BodyOrigin, from start: Int,
        _ random: inout MessageMutator,
        _ name: String
    ) {
        let expected = message.body(framing: framing, of: sender, from: start)
        let found = message.bodyInPieces(framing: framing, of: sender, from: start, &random)
        #expect(found.fault == expected.fault, "\(name)")
        guard expected.fault == nil else { return }
        #expect(found.data == expected.data, "\(name)")
        #expect(found.rest == expected.rest, "\(name)")
        #expect(found.isComplete == expected.isComplete, "\(name)")
    }

    @Test(arguments: seeds)
    func mutatedMessagesNeverTrap(seed: UInt64) throws {
        var random = MessageMutator(seed: seed)
        let requests = try VectorFile.load("requests.vectors").map(\.message)
        let responses = try VectorFile.load("responses.vectors").map(\.message)
        for _ in 0..<300 {
            var request = requests[random.below(requests.count)]
            random.mutate(&request)
            try checkForwardedRequest(request, seed)
            var response = responses[random.below(responses.count)]
            random.mutate(&response)
            checkResponse(response)
        }
    }

    @Test func forwardingIsStable() throws {
        for vector in try VectorFile.load("requests.vectors") { try checkForwardedRequest(vector.message, 0) }
    }

    /// Checks that an accepted request is forwarded in a form that parses to the same message.
    private func checkForwardedRequest(_ bytes: [UInt8], _ seed: UInt64) throws {
        let message = Message(bytes)
        guard case .complete(let head) = message.parseRequest() else { return }
        _ = message.body(framing: head.traits.framing, from: head.byteCount)
        guard let forwarded = message.rewrittenBytes(head, .example) else { return }
        let reparsed = Message(forwarded)
        switch reparsed.parseRequest() {
        case .complete(let second):
            #expect(second.byteCount == forwarded.count, "seed \(seed): \(reparsed.description)")
            #expect(reparsed.text(second.path) == message.text(head.path), "seed \(seed): \(reparsed.description)")
            #expect(
                reparsed.property("route", of: second) == message.property("route", of: head),
                "seed \(seed): \(reparsed.description)")
            #expect(second.traits.framing == head.traits.framing, "seed \(seed): \(reparsed.description)")
            #expect(second.traits.method == head.traits.method, "seed \(seed): \(reparsed.description)")
            #expect(second.traits.wantsUpgrade == head.traits.wantsUpgrade, "seed \(seed): \(reparsed.description)")
            if !head.authority.isEmpty {
                #expect(reparsed.text(second.authority) == message.text(head.authority), "seed \(seed)")
            }
        case .invalid(.headTooLarge), .invalid(.tooManyFields), .invalid(.targetTooLong):
            break
        case .invalid, .incomplete:
            Issue.record("seed \(seed): what is forwarded does not parse: \(reparsed.description)")
        }
    }

    private func checkResponse(_ bytes: [UInt8]) {
        let message = Message(bytes)
        guard case .complete(let head) = message.parseResponse(to: .get) else { return }
        _ = message.body(framing: head.traits.framing, of: .backend, from: head.byteCount)
        let framing = head.traits.framing == .untilClose ? .chunked : head.traits.framing
        let settings = ResponseHeadWriteOptions(
            framing: framing, announcesClose: false, clientVersion: .http11,
            date: HTTPDate(WallTime(millisecondsSince1970: 0)))
        guard let forwarded = message.rewritten(head, settings) else { return }
        let reparsed = Message(forwarded)
        switch reparsed.parseResponse(to: .get) {
        case .complete(let second):
            #expect(!second.isRepaired && second.byteCount == forwarded.utf8.count, "\(forwarded)")
            #expect(second.traits.status == head.traits.status && second.traits.framing == framing, "\(forwarded)")
        case .invalid(.headTooLarge), .invalid(.tooManyFields): break
        case .invalid, .incomplete: Issue.record("what is forwarded does not parse: \(forwarded)")
        }
    }
}
