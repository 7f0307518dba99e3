import Posix
import Raft
import Testing
import VirtualIP

@Suite struct ClientPortProbesTests {
    private let service = SocketAddress("192.0.2.10:80")!

    /// Each character is a probe that has passed or failed, the oldest first.
    private func result(of node: UInt64, _ history: String) -> ClientPortProbes.Result {
        let streak = history.reduce(ProbeStreak?.none) { ProbeStreak(hasPassed: $1 == "+", after: $0) }
        return .init(node: NodeID(node), service: service, streak: streak!)
    }

    @Test(
        arguments: [
            (["---", "+---"], "+++", .blocked),
            (["+--", "--+--"], "+++", .unknown),
            (["---", "---+"], "+++", .open),
            (["---", "---"], "+++-", .unknown),
            (["---", "---"], "---++", .unknown),
        ] as [([String], String, ClientPortProbes.Verdict)])
    func aPortIsBlockedOnlyIfItIsOpenElsewhere(here: [String], elsewhere: String, expected: ClientPortProbes.Verdict) {
        let results = here.map { result(of: 1, $0) } + [result(of: 2, elsewhere)]
        #expect(results.verdict(on: service, of: NodeID(1)) == expected)
    }

    @Test func aRestartingNodeStillShowsThatThePortCanBeReached() {
        var recent = RecentlyOpenPorts()
        func verdict(_ elsewhere: [ClientPortProbes.Result], at second: UInt64) -> ClientPortProbes.Verdict {
            let results =
                [result(of: 1, "---")] + elsewhere + recent.update(with: elsewhere, at: .zero + .seconds(second))
            return results.verdict(on: service, of: NodeID(1))
        }
        #expect(verdict([result(of: 2, "+")], at: 0) == .blocked)
        #expect(verdict([], at: 15) == .blocked)
        #expect(verdict([], at: 16) == .unknown)
        #expect(verdict([result(of: 2, "+")], at: 17) == .blocked)
        #expect(verdict([result(of: 2, "+-")], at: 18) == .unknown)
        #expect(verdict([], at: 19) == .unknown)
    }
}
