import HTTP
import Testing

@testable import GatewayTestKit

@Suite struct ClientHelloTests {
    /// Returns the server name, or else the result's description.
    private func parse(_ bytes: some Sequence<UInt8>) -> String {
        withUnsafeTemporaryAllocation(byteCount: ClientHelloParser.maximumNameBytes, alignment: 1) { name in
            let result = Array(bytes).withUnsafeBytes { ClientHelloParser.parse($0, name: name) }
            guard case .complete(let count) = result else { return "\(result)" }
            return String(decoding: name[..<count], as: UTF8.self)
        }
    }

    @Test(arguments: [1, 2, 3, 50, 1 << 14]) func findsTheNameOnlyInACompleteMessage(recordSize: Int) {
        let bytes = TestClientHello.records(TestClientHello.message(names: ["DB.example.org."]), of: recordSize)
        #expect((0..<bytes.count).allSatisfy { parse(bytes[..<$0]) == "incomplete" })
        #expect(parse(bytes) == "db.example.org")
        #expect(parse(bytes + [23, 3, 3, 0, 1, 9]) == "db.example.org")
    }

    @Test func namesThatNoHostHasCountAsMissing() {
        for name in [nil, "[::1]", "a\"b", "a\nb", "\u{e9}.example", "."] {
            #expect(parse(TestClientHello.bytes(name)) == "")
        }
    }

    @Test func refusesAmbiguousAndBrokenMessages() {
        #expect(parse("GET / HTTP/1.1".utf8) == "notTLS")
        #expect(parse(TestClientHello.records(TestClientHello.message(names: ["a", "b"]))) == "malformed")
        #expect(parse(TestClientHello.bytes("")) == "malformed")
        #expect(parse(TestClientHello.bytes(String(repeating: "a", count: 256))) == "malformed")
        #expect(parse([22, 3, 1, 0, 0]) == "malformed")
        let message = TestClientHello.message(names: ["a"])
        #expect(parse(TestClientHello.records([2] + message.dropFirst())) == "malformed")
        var interrupted = TestClientHello.records(message, of: 10)
        interrupted[15] = 21
        #expect(parse(interrupted) == "malformed")
    }

    @Test func aMutatedMessageReadsTheSameInAnyRecords() {
        var mutator = MessageMutator(seed: 54)
        var results: Set<String> = []
        for _ in 0..<2000 {
            var message = TestClientHello.message(names: ["a.example"])
            if mutator.below(2) == 0 {
                mutator.mutate(&message)
            } else {
                message[mutator.below(message.count)] = UInt8(mutator.below(256))
            }
            let whole = parse(TestClientHello.records(message))
            #expect(parse(TestClientHello.records(message, of: 1 + mutator.below(20))) == whole)
            results.insert(whole)
        }
        #expect(results.isSuperset(of: ["a.example", "", "malformed", "incomplete"]))
    }
}
