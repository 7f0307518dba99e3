import Gateway
import Posix
import Raft
import Testing

@Suite struct ProblemEvaluatorTests {
    private static let first = FakeNode.backend
    private static let second = BackendKey(upstream: "app", address: SocketAddress("10.0.0.2:80")!)

    /// The status sources of a cluster that has no problems.
    private static var well: StatusSources {
        var sources = Sample.sources()
        sources.sightings[NodeID(3)]?.at = sources.now
        let stamp = WallTime(millisecondsSince1970: 0)
        for node in UInt64(1)...2 {
            let change = HealthReportChange.Change(second, HealthVerdict(.up, reason: "connected"))
            _ = sources.state.apply(.reportHealth(HealthReportChange(node: NodeID(node), changes: [change], at: stamp)))
        }
        return sources
    }

    private func disable(_ backends: [BackendKey], _ sources: inout StatusSources) {
        for backend in backends {
            _ = sources.state.apply(
                .setBackendMode(
                    BackendModeChange(
                        backend: backend, mode: .disabled, author: "eva", at: WallTime(millisecondsSince1970: 0))))
        }
    }

    @Test func nothingIsWrongWithAWellCluster() { #expect(Self.well.judge().all == []) }

    @Test func aNodeBelowTheFeatureLevelIsAProblem() {
        var sources = Self.well
        sources.sightings[NodeID(3)]?.supplement = ReportExtension(pid: 103, newestLevel: 2)
        let time = WallTime(millisecondsSince1970: 0)
        _ = sources.state.apply(.raiseLevel(.second, author: "eva", at: time))
        #expect(sources.judge().all == [])
        _ = sources.state.apply(.raiseLevel(.third, author: "eva", at: time))
        let problems = sources.judge().all
        #expect(problems.map(\.what) == ["gw3 is too old: it supports feature level 2, and the cluster is at 3"])
        #expect(problems.first?.severity == .degraded)
    }

    @Test func aWitnessIsNoProblemButAnAddressWithoutAHolderIs() {
        var sources = Self.well
        func makeWitness(_ id: UInt64) {
            var supplement = ReportExtension(pid: 100 + Int32(id))
            supplement.canHoldAddresses = false
            sources.sightings[NodeID(id)]?.supplement = supplement
        }
        sources.ownSupplement.canHoldAddresses = true
        makeWitness(3)
        #expect(sources.judge().all == [])
        makeWitness(1)
        sources.sightings[NodeID(1)]?.report.heldAddresses = []
        #expect(sources.judge().all.map(\.severity) == [.outage])
        #expect(sources.judge().all.first?.what.hasSuffix("not held by any node: the leader gw1 is a witness") == true)
        sources.ownSupplement.canHoldAddresses = false
        #expect(sources.judge().all.map(\.severity) == [.warning])
    }

    @Test func anUpstreamWithoutAUsableBackendIsAnOutageWhereARouteLeads() {
        var sources = Self.well
        disable([Self.first, Self.second], &sources)
        let problem = sources.judge().all.first
        #expect(problem?.severity == .outage && problem?.effect == "clients get 503")
        #expect(
            problem?.what
                == "upstream app has no usable backend: 10.0.0.1:80 is disabled, 10.0.0.2:80 is disabled")
        #expect(problem?.command == "gwnode backend enable app 10.0.0.1:80")
        sources.configuration?.routes = []
        #expect(sources.judge().all == [], "nobody asks it")
        sources.configuration?.routes = [Route(path: "/", upstream: "app")]
        sources.configuration?.upstreams[0].backends = []
        #expect(sources.judge().all.first?.what == "upstream app has no backends")
        sources.configuration?.upstreams[0].names = [BackendDNSName(host: "app.internal", port: 80)]
        let nameless = sources.judge().all.first
        #expect(nameless?.what == "upstream app has no backends: app.internal:80 has no address")
        #expect(nameless?.command == "getent ahosts app.internal")
    }

    @Test func theNodeThatAsksNameServersTellsOfThem() {
        var sources = Self.well
        sources.configuration?.upstreams[0].backends[1].name = "app.internal"
        sources.configuration?.upstreams[0].names = [BackendDNSName(host: "app.internal", port: 80)]
        #expect(sources.document().upstreams[0].names?.first?.ageSeconds == nil)
        var resolver = DNSResolver(servers: ResolvConf([SocketAddress("10.0.0.53:53")!]))
        _ = resolver.replaceNames([.host("app.internal"): []])
        sources.ownSupplement.names = resolver.records.map { name, record in
            var report = DNSNameReport(name, record, at: .zero)
            (report.answeredAt, report.problem) = (.now(), "no such name")
            return report
        }
        let name = sources.document().upstreams[0].names?.first
        #expect(name?.name == "app.internal:80" && name?.addresses == ["10.0.0.2:80"])
        #expect(name?.ageSeconds == 0 && name?.problem == "no such name")
    }

    @Test func aBackendThatIsDisabledOnPurposeIsNoProblemBesideAnother() {
        var sources = Self.well
        disable([Self.first], &sources)
        #expect(sources.judge().all == [])
    }

    @Test func aClusterWithoutAConfigurationServesNobody() {
        var sources = Self.well
        (sources.state, sources.configuration) = (ClusterState(), nil)
        let problems = sources.judge().all
        #expect(problems.map(\.severity) == [.outage] && problems.first?.command == "gwnode config apply FILE")
    }

    @Test func whatNodesNoteIsToldByAllWithTheirNames() {
        var sources = Self.well
        let stamp = WallTime(millisecondsSince1970: 5)
        var supplement = ReportExtension(pid: 101)
        supplement.problems.note(
            Problem("listener web", .outage, what: "port 80 is taken", effect: "no answers", since: stamp))
        sources.sightings[NodeID(1)]?.supplement = supplement
        // The report in the released format carries the same text, for nodes that cannot read the extension.
        sources.sightings[NodeID(1)]?.report.problems = ["port 80 is taken"]
        let problems = sources.judge().all
        #expect(problems.map(\.what) == ["gw1: port 80 is taken"] && problems.first?.since == stamp)
        #expect(sources.document().problems?.first?.severity == "outage")
        sources.connected = [NodeID(3)]
        let left = sources.judge().all.map(\.subject)
        #expect(left.contains("node gw1") && !left.contains("gw1 listener web"), "a dead node says nothing")
    }

    @Test func theWorstComesFirst() {
        var sources = Self.well
        // Outages are sorted by start time, and other tests may already have recorded one of these in the shared
        // tracker.
        sources.beginnings = nil
        sources.connected = [NodeID(1)]
        disable([Self.first, Self.second], &sources)
        #expect(sources.judge().all.map(\.severity) == [.outage, .degraded])
        sources.hasQuorum = false
        #expect(sources.document().problems?.first?.subject == "quorum")
    }

    @Test func aProblemKeepsItsBeginning() {
        let beginnings = ProblemStartTimeTracker()
        func seen(_ subjects: String..., at milliseconds: Int64) -> WallTime? {
            let time = WallTime(millisecondsSince1970: milliseconds)
            let problems = subjects.map { Problem($0, .outage, what: "", effect: "", since: time) }
            return beginnings.date(problems, at: Instant.zero + .milliseconds(UInt64(milliseconds))).first?.since
        }
        let (first, later) = (WallTime(millisecondsSince1970: 1000), WallTime(millisecondsSince1970: 80_000))
        #expect(seen("a", at: 1000) == first)
        #expect(seen("a", at: 60_000) == first, "nobody looked for a while")
        #expect(seen(at: 61_000) == nil)
        #expect(seen("a", at: 62_000) == first, "it was away for a moment")
        #expect(seen(at: 70_000) == nil)
        #expect(seen("a", at: 80_000) == later, "it was away")
    }
}
