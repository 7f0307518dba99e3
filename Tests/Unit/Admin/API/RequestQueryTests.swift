import Admin
import HTTP
import Model
import Posix
import Raft
import Synchronization
import Testing

@testable import GatewayTestKit

@Suite struct RequestQueryTests {
    private func request(at time: String, path: String = "/") -> RequestDocument {
        var document = RequestDocument(time: time, node: "gw", client: "10.0.0.1", protocol: "HTTP/1.1")
        document.path = path
        return document
    }

    @Test(arguments: [
        "status=6xx", "status=5xx,", "client=10.0.0.1/8", "limit=0", "reason=x", "after=1", "id=", "follow=1",
    ])
    func refusesAnInvalidParameter(query: String) throws {
        let api = AdminAccessFixture()
        let response = try api.send(
            .get, ["v1", "requests"], query: try #require(AdminRequest.query(query)),
            token: try api.makeToken("monitor", .role(.read)))
        #expect(response.status == 400 && response.text.contains("invalid parameter \(query.prefix { $0 != "=" })"))
    }

    @Test func grantLimitsWhatIsShown() throws {
        let api = AdminAccessFixture()
        let (reader, team) = (try api.makeToken("monitor", .role(.read)), try api.makeToken("team", .parts(["shop"])))
        #expect(try api.send(.get, ["v1", "requests"], query: ["queries": "true"], token: reader).status == 403)
        #expect(try api.send(.get, ["v1", "requests"], query: ["queries": "true"], token: team).status == 200)
        let query = try #require(api.node.storage.withLock { $0.requestQueries.last })
        let forwarded = RequestQueryMessage(decoding: RequestQueryMessage(number: 1, asking: query).encoded())
        #expect(forwarded?.question?.query?.filter.routePrefixes == [Array("shop/".utf8)])
    }

    @Test func mergesAnswersAndNamesSilentNodes() throws {
        var gathering = RequestGathering(try RequestQuery(["limit": "2", "after": "1.5,3.7"]))
        for number: UInt64 in 1...3 { gathering.expect(NodeID(number), named: "gw\(number)") }
        gathering.skip(nodeNamed: "gw4", .disconnected)
        gathering.add(NodeRequests(requests: [request(at: "1"), request(at: "3")], last: 9), from: NodeID(1))
        for _ in 0..<2 {
            gathering.add(NodeRequests(requests: [request(at: "2")], last: 4, missed: 5), from: NodeID(2))
        }
        let document = gathering.document
        #expect(!gathering.isComplete && document.requests.map(\.time) == ["2", "3"] && document.missed == 6)
        #expect(document.cursor == "1.9,2.4,3.7" && document.unanswered.map(\.node) == ["gw3", "gw4"])
    }

    @Test func largeAnswerLosesItsOldestRequests() throws {
        let requests = (0..<600).map { request(at: "\($0)", path: String(repeating: "a", count: 1024)) }
        let bytes = RequestQueryMessage(number: 1, answer: NodeRequests(requests: requests, last: 1)).encoded()
        let answer = try #require(RequestQueryMessage(decoding: bytes)?.answer)
        #expect(answer.missed > 0 && answer.requests == Array(requests.dropFirst(Int(answer.missed))))
    }

    @Test func damagedMessagesAreRefusedOrRead() throws {
        let query = try RequestQuery(["status": "404,5xx", "client": "10.0.0.0/8", "after": "1.2", "route": "a/b"])
        let valid = RequestQueryMessage(number: 1, asking: query).encoded()
        var random = RandomSource(seed: 3)
        var readCount = 0
        for _ in 0..<2000 {
            var bytes = valid
            bytes[Int(random.below(UInt32(bytes.count)))] = valid[Int(random.below(UInt32(valid.count)))]
            if RequestQueryMessage(decoding: bytes)?.question?.query != nil { readCount += 1 }
        }
        #expect(1..<2000 ~= readCount)
    }
}
