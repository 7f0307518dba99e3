import HTTP
import Posix
import Testing

@testable import GatewayTestKit

/// Checks parsing, body framing and forwarding for every vector in `Tests/Corpus/http`.
@Suite struct VectorTests {
    @Test(arguments: try VectorFile.load("requests.vectors"))
    func request(vector: MessageVector) throws {
        let message = Message(vector.message)
        let outcome = message.parseRequest()
        for expectation in vector.expectations {
            switch (expectation, outcome) {
            case (.accept(let expected), .complete(let head)):
                for (key, value) in expected { #expect(message.property(key, of: head) == value, "\(key)") }
            case (.refuse(let status, let fault), .invalid(let found)):
                #expect("\(found)" == fault)
                #expect(found.status == status)
            case (.incomplete, .incomplete):
                break
            case (.data, .complete(let head)), (.rest, .complete(let head)), (.refuseBody, .complete(let head)):
                check(expectation, message.body(framing: head.traits.framing, from: head.byteCount))
            case (.forwards(let line), .complete(let head)):
                let forwarded = try #require(message.rewritten(head, .example))
                #expect(forwarded.lines.contains(line), "in \(forwarded)")
            case (.omits(let name), .complete(let head)):
                let forwarded = try #require(message.rewritten(head, .example))
                #expect(!forwarded.hasField(name), "in \(forwarded)")
            default:
                Issue.record("\(expectation) but the outcome is \(outcome)")
            }
        }
        #expect(!vector.expectations.isEmpty)
    }

    @Test(arguments: try VectorFile.load("responses.vectors"))
    func response(vector: MessageVector) throws {
        let message = Message(vector.message)
        let outcome = message.parseResponse(to: try #require(HTTPMethod(named: vector.method)))
        for expectation in vector.expectations {
            switch (expectation, outcome) {
            case (.accept(let expected), .complete(let head)):
                for (key, value) in expected { #expect(message.property(key, of: head) == value, "\(key)") }
            case (.refuse(_, let fault), .invalid(let found)):
                #expect("\(found)" == fault)
            case (.incomplete, .incomplete):
                break
            case (.data, .complete(let head)), (.rest, .complete(let head)), (.refuseBody, .complete(let head)):
                check(expectation, message.body(framing: head.traits.framing, of: .backend, from: head.byteCount))
            case (.forwards(let line), .complete(let head)):
                let forwarded = try #require(message.rewritten(head, settings(head)))
                #expect(forwarded.lines.contains(line), "in \(forwarded)")
            case (.omits(let name), .complete(let head)):
                let forwarded = try #require(message.rewritten(head, settings(head)))
                #expect(!forwarded.hasField(name), "in \(forwarded)")
            default:
                Issue.record("\(expectation) but the outcome is \(outcome)")
            }
        }
        #expect(!vector.expectations.isEmpty)
    }

    /// Returns the settings that the exchange would choose for an HTTP/1.1 client with a persistent connection.
    private func settings(_ head: ResponseHead) -> ResponseHeadWriteOptions {
        ResponseHeadWriteOptions(
            framing: head.traits.framing == .untilClose ? .chunked : head.traits.framing, announcesClose: false,
            clientVersion: .http11, date: HTTPDate(WallTime(millisecondsSince1970: 0)))
    }

    private func check(_ expectation: MessageVector.Expectation, _ body: Message.Body) {
        switch expectation {
        case .data(let data):
            #expect(String(decoding: body.data, as: UTF8.self) == String(decoding: data, as: UTF8.self))
            #expect(body.fault == nil)
        case .rest(let rest):
            #expect(String(decoding: body.rest, as: UTF8.self) == String(decoding: rest, as: UTF8.self))
            #expect(body.isComplete)
        case .refuseBody(let status, let fault):
            #expect(body.fault.map { "\($0)" } == fault)
            #expect(body.fault?.status == status)
        case .accept, .refuse, .incomplete, .forwards, .omits:
            Issue.record("\(expectation) is not about the body")
        }
    }
}

extension String {
    var lines: [String] { split(separator: "\r\n", omittingEmptySubsequences: false).map(String.init) }

    func hasField(_ name: String) -> Bool {
        lines.contains { $0.lowercased().hasPrefix("\(name.lowercased()):") }
    }
}

extension HTTPMethod {
    init?(named name: String) {
        guard let method = Self.allCases.first(where: { "\($0)" == name.lowercased() }) else { return nil }
        self = method
    }
}
