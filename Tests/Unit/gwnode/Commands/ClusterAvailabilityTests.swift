import Admin
import FoundationEssentials
import Posix
import Raft
import State
import Testing
import gwnode

@Suite struct ClusterAvailabilityTests {
    @Test(arguments: [nil, "hold"] as [String?]) func onlyTheDeadVoterOfThreeCanBeRemoved(policy: String?) throws {
        var status = try SampleStatus.degraded()
        status.withoutQuorum = policy
        let availability = ClusterAvailability(status)
        #expect(availability.refusal(of: .remove(NodeID(2))) == .endsQuorum(name: "gw2", unreachable: ["gw3"]))
        #expect(availability.refusal(of: .remove(NodeID(3))) == nil)
        #expect(availability.singlePointsOfFailure.map(\.name) == (policy == nil ? ["gw1", "gw2"] : []))
    }

    @Test func lastGatewayBesideAWitnessStays() throws {
        var status = try SampleStatus.healthy()
        (status.nodes[2].witness, status.nodes[2].featureLevel) = (true, 3)
        #expect(ClusterAvailability(status).refusal(of: .remove(NodeID(1))) == nil)
        status.nodes[1].transition = .leaving
        #expect(ClusterAvailability(status).refusal(of: .remove(NodeID(1))) == .endsService(name: "gw1"))
        #expect(ClusterAvailability(status).refusal(of: .remove(NodeID(3))) == nil)
        (status.nodes[1].transition, status.nodes[1].member) = (nil, .learner)
        #expect(ClusterAvailability(status).refusal(of: .remove(NodeID(1))) == .endsService(name: "gw1"))
        status.anycast = true
        #expect(ClusterAvailability(status).refusal(of: .remove(NodeID(1))) == nil, "a learner announces too")
    }

    @Test func neededVoterIsNotDemoted() throws {
        let availability = ClusterAvailability(try SampleStatus.degraded())
        #expect(availability.refusal(of: .demote(NodeID(2))) == .endsQuorum(name: "gw2", unreachable: ["gw3"]))
        #expect(availability.refusal(of: .demote(NodeID(3))) == nil)
    }

    /// Each letter is a node: a voter, one that is down, a learner, a witness, one without a router, or one with a closed port.
    private func status(_ nodes: String, holds: Bool = false) throws -> StatusDocument {
        var status = try SampleStatus.healthy()
        let sample = status.nodes[0]
        status.withoutQuorum = holds ? "hold" : nil
        status.nodes = nodes.enumerated().map { index, kind in
            var node = sample
            (node.id, node.name, node.raft) = (UInt64(index + 1), "gw\(index + 1)", "10.0.0.\(index + 1):8101")
            (node.alive, node.member, node.featureLevel) = (kind != "d", kind == "l" ? .learner : .voter, 4)
            (node.witness, node.cannotHoldAlone) = (kind == "w" ? true : nil, kind == "r" ? "no router" : nil)
            node.cannotServe = kind == "p" ? "cannot listen on 1 port" : nil
            return node
        }
        return status
    }

    @Test(
        arguments: [
            ("v", false, "it needs 2 more machines", "gwnode join-tokens create"),
            ("v", true, "it needs 1 more machine", "gwnode join-tokens create"),
            ("vl", false, "it needs 1 more machine", "gwnode join-tokens create"),
            ("vw", true, "it needs 1 more machine", "gwnode join-tokens create"),
            ("vvd", false, "it needs gw3", "ssh 10.0.0.3 systemctl start gwnode"),
            ("vvdv", false, "it needs gw3, or `gwnode members remove gw3`", "ssh 10.0.0.3 systemctl start gwnode"),
            ("vll", false, "gw2, gw3 do not vote", "gwnode members promote gw2"),
            (
                "vr", true, "gw2 cannot hold addresses without a quorum: no router",
                "ssh 10.0.0.2 journalctl -u gwnode -p warning -n 20"
            ),
            ("vpw", false, "gw2 cannot listen on 1 port", "ssh 10.0.0.2 journalctl -u gwnode -p warning -n 20"),
            ("vvw", false, "the cluster tolerates 1 failed machine", nil),
            ("vvvvv", false, "the cluster tolerates 2 failed machines", nil),
            ("vv", true, "the cluster tolerates 1 failed machine, but then refuses changes", nil),
        ] as [(String, Bool, String, String?)])
    func failoverSaysWhatIsMissing(nodes: String, holds: Bool, summary: String, command: String?) throws {
        let failover = ClusterAvailability(try status(nodes, holds: holds)).failover()
        #expect(failover.summary == summary && failover.command == command)
    }

    @Test(arguments: [false, true]) func toleratedFailuresAreThoseOfTheWorstCase(holds: Bool) throws {
        func worstCase(_ cluster: ClusterAvailability, among nodes: ArraySlice<UInt64>) -> Int {
            if cluster.servers.isEmpty { return -1 }
            return nodes.indices.map { 1 + worstCase(cluster.failing(nodes[$0]), among: nodes[($0 + 1)...]) }.min()
                ?? 99
        }
        var clusters = [""]
        for _ in 1...4 {
            clusters = clusters.flatMap { nodes in "vdlwrp".map { nodes + String($0) } }.filter {
                $0.sorted() == Array($0)
            }
            for nodes in clusters {
                let cluster = ClusterAvailability(try status(nodes, holds: holds))
                let expected = max(worstCase(cluster, among: Array(1...UInt64(nodes.count))[...]), 0)
                #expect(cluster.toleratedFailures == expected, "\(nodes)")
            }
        }
    }

    @Test func followersThatCannotReachEachOtherAreNoFailover() throws {
        var status = try status("vvv")
        status.nodes[1].cannotReach = [3]
        #expect(ClusterAvailability(status).toleratedFailures == 1, "gw3 has just started")
        status.nodes[2].cannotReach = []
        let availability = ClusterAvailability(status)
        #expect(availability.failover().summary == "gw2, gw3 cannot reach each other")
        #expect(availability.singlePointsOfFailure.map(\.name) == ["gw1"])
        #expect(status.evaluated.problems.contains { $0.subject == "link from gw2 to gw3" })
    }

    @Test func nodeOnThisMachineIsStartedWithItsOwnFile() throws {
        var status = try SampleStatus.degraded()
        status.nodes[2].nodeFile = "/tmp/my demo/gw3.json5"
        #expect(ClusterAvailability(status).failover().command == "gwnode run --config '/tmp/my demo/gw3.json5'")
    }

    @Test func nodeThatRestartsByItselfIsNotToBeStarted() throws {
        var status = try SampleStatus.degraded()
        (status.nodes[2].nodeFile, status.nodes[2].restartsByItself) = ("/tmp/demo/gw3.json5", true)
        let failover = ClusterAvailability(status).failover()
        #expect(failover.command == nil && failover.summary.contains("the demo restarts"))
    }

    @Test func runningNodeIsNotToldToStart() throws {
        var status = try status("vvd")
        status.nodes[2].remedy = "gwnode join-tokens create"
        #expect(ClusterAvailability(status).failover().command == "gwnode join-tokens create")
        #expect(!status.evaluated.problems.contains { $0.command?.contains("systemctl") == true })
    }

    @Test func lostQuorumIsNoOutageWhileTheAddressIsHeld() throws {
        var status = try status("vvd")
        status.quorum = false
        #expect(status.evaluated.problems.first { $0.subject == "quorum" }?.effect == "changes are refused")
    }

    @Test func queuedDemotionCounts() throws {
        var status = try status("vvv")
        status.nodes[1].transition = .demoting
        #expect(ClusterAvailability(status).failover().command == "gwnode members promote gw2")
    }

    @Test func peerIsCutOffOnlyIfAnotherNodeHearsIt() throws {
        let (peer, start) = (NodeID(3), Instant(nanoseconds: 1))
        var (tracker, own) = (UnreachablePeerTracker(startedAt: start), NodeVitals(pid: 1))
        var other = own
        other.unreachablePeers = UnreachablePeers(current: [], lasting: [])
        for (seconds, isCutOff) in [(UInt64(2), false), (4, false), (5, true)] {
            own.unreachablePeers = tracker.update(unreachable: [peer], at: start + .seconds(seconds))
            #expect(try NodeVitals(decoding: own.encoded()).isCutOff(from: peer, unlike: [other]) == isCutOff)
        }
        other.unreachablePeers?.current = [peer]
        #expect(!own.isCutOff(from: peer, unlike: [other]))
    }

    @Test func votersWithoutFailoverAreAWarning() throws {
        func command(_ nodes: String, holds: Bool = false) throws -> String? {
            try status(nodes, holds: holds).evaluated.problems.first { $0.subject == "failover" }.map {
                $0.command ?? ""
            }
        }
        #expect(try command("vv") == "gwnode members demote gw2")
        #expect(try command("vw", holds: true) != nil && command("vvl") != nil)
        #expect(try command("vv", holds: true) == nil && command("vl") == nil && command("vvw") == nil)
    }

    @Test func joinPromisesFailoverOnlyIfItWorks() throws {
        let readiness = try #require(FailoverReadiness(try status("vr", holds: true).evaluated, of: NodeID(2)))
        #expect(readiness.description.hasPrefix("Failover does not work yet: gw2 cannot hold addresses"))
        #expect(FailoverReadiness(try status("vvl").evaluated, of: NodeID(3))?.mayImprove == true)
        #expect(FailoverReadiness(try status("vl").evaluated, of: NodeID(2))?.mayImprove == false)
    }

    @Test(
        arguments: [([nil, nil, -864_000], "gw3 is 10 days behind"), ([nil, 600, 603], "gw1 is 10 minutes behind")]
            as [([Int?], String)])
    func clockThatDiffersFromTheMajorityIsAProblem(offsets: [Int?], expected: String) throws {
        var status = try status("vvv")
        for index in 0..<3 {
            (status.nodes[index].timing, status.nodes[index].clockOffsetSeconds) = ("lan", offsets[index])
        }
        #expect(status.evaluated.problems.map(\.what) == ["the clock of \(expected) the cluster's"])
    }

    @Test func neitherOfTwoClocksIsBlamed() throws {
        var status = try status("vv", holds: true)
        (status.nodes[0].timing, status.nodes[1].clockOffsetSeconds) = ("lan", -1200)
        #expect(status.evaluated.problems.map(\.what) == ["the clocks of gw1 and gw2 differ by 20 minutes"])
    }

    @Test func mixedTimingAndFailedScalingAreProblems() throws {
        var status = try status("vvv")
        (status.nodes[0].timing, status.nodes[1].timing) = ("lan", "wan")
        let scaling =
            #"{"minimum":3,"maximum":5,"desired":3,"decision":1,"decidedAt":null,"hook":"exit 1","hookFailed":true}"#
        status.upstreams[0].scaling = try JSONDecoder().decode(StatusDocument.Scaling.self, from: Data(scaling.utf8))
        #expect(
            status.evaluated.problems.map(\.what) == [
                "the scaling hook has failed for upstream app: exit 1",
                "the nodes differ in their timing: gw1 has lan, gw2 has wan",
            ])
    }
}
