import Admin
import Control
import Model
import Posix
import Raft
import State
import TLS
import Testing
import VirtualIP

@testable import GatewayTestKit

@Suite struct ProblemEvaluatorTests {
    private static let first = FakeNode.backend
    private static let second = BackendKey(upstream: "app", address: SocketAddress("10.0.0.2:80")!)

    /// The status sources of a cluster that has no problems.
    private static var healthy: ClusterStatusInputs {
        var sources = Sample.sources()
        sources.lastReports[NodeID(3)]?.at = sources.now
        let timestamp = WallTime(millisecondsSince1970: 0)
        for node in UInt64(1)...2 {
            let change = HealthReportChange.Change(second, HealthVerdict(.up, reason: "connected"))
            _ = sources.state.apply(
                .reportHealth(HealthReportChange(node: NodeID(node), changes: [change], at: timestamp)))
        }
        return sources
    }

    private func disable(_ backends: [BackendKey], _ sources: inout ClusterStatusInputs) {
        for backend in backends {
            _ = sources.state.apply(
                .setBackendMode(
                    BackendModeChange(
                        backend: backend, mode: .disabled, author: "eva", at: WallTime(millisecondsSince1970: 0))))
        }
    }

    @Test func healthyClusterHasNoProblems() { #expect(Self.healthy.currentProblems().all == []) }

    private func fail(_ backends: [BackendKey], on node: UInt64, _ sources: inout ClusterStatusInputs) {
        for reporter in UInt64(1)...3 {
            let changes: [HealthReportChange.Change] = [Self.first, Self.second].map { backend in
                let isDown: Bool = reporter == node && backends.contains(backend)
                return .init(backend, HealthVerdict(isDown ? .down : .up, reason: isDown ? "connect refused" : "ok"))
            }
            _ = sources.state.apply(
                .reportHealth(HealthReportChange(node: NodeID(reporter), changes: changes, at: .now())))
        }
    }

    @Test func aHolderThatReachesNoBackendIsAnOutageAtOnce() {
        var sources: ClusterStatusInputs = Self.healthy
        fail([Self.first, Self.second], on: 3, &sources)
        #expect(sources.currentProblems().all == [], "a standby reports that itself, once it has lasted")
        fail([Self.first], on: 1, &sources)
        #expect(sources.currentProblems().all == [], "the other backend serves")
        fail([Self.first, Self.second], on: 1, &sources)
        let problems: [ClusterProblem] = sources.currentProblems().all
        #expect(problems.map(\.summary) == ["the holder gw1 reaches no backend of app"])
        #expect(problems.map(\.severity) == [.outage])
        sources.lastReports[NodeID(1)]?.vitals.servingLastResorts = [BackendFingerprint(Self.second)]
        #expect(sources.currentProblems().all == [], "only its checks fail")
    }

    @Test func verdictsFromBeforeTheStartOfAllNodesAreNotHealthy() {
        var sources: ClusterStatusInputs = Self.healthy
        sources.localVitals.upstreamsUnreachedSinceStart = ["app"]
        sources.lastReports[NodeID(1)]?.vitals.upstreamsUnreachedSinceStart = ["app"]
        #expect(sources.currentProblems().all == [], "gw3 has reached it")
        sources.lastReports[NodeID(3)]?.vitals.upstreamsUnreachedSinceStart = ["app"]
        #expect(ClusterHealth(sources.document()).condition == .degraded)
        #expect(
            sources.currentProblems().all.map(\.summary) == ["no node has reached a backend of app since its start"])
    }

    @Test func drainingAllGatewaysIsAProblem() {
        var status = Self.healthy.document()
        for index in status.nodes.indices {
            status.nodes[index].drained = true
            let summaries = ClusterProblemEvaluator.problems(of: status, at: .now()).map(\.summary)
            #expect(summaries.contains("all gateways are drained") == (index == status.nodes.count - 1))
        }
    }

    @Test func aFollowerWithASlowDiskPromisesNoFailover() {
        var sources = Self.healthy
        #expect(sources.document().failover?.toleratedFailures == 1)
        sources.localVitals.impairments.set(NodeImpairment(.slowDisk))
        let failover = sources.document().failover
        #expect(failover?.toleratedFailures == 0 && failover?.summary == "gw2 has a slow disk")
    }

    @Test func failedAndExpiredACMECertificatesAreProblems() {
        var sources = Self.healthy
        let (time, names) = (WallTime(millisecondsSince1970: 0), (0..<13).map { "n\($0).test" })
        sources.configuration?.listeners[0].tls = ListenerTLS(
            TLSServerSettings(certificates: []), acme: ACMESettings(directory: "https://ca.test/", names: names))
        let expired = IssuedACMECertificate(
            directory: "https://ca.test/", chain: [], key: SealedSecret(keyID: 1, bytes: []), notBeforeSeconds: 0,
            notAfterSeconds: 1)
        let failure = ACMEFailureRecord(
            count: 1, reason: "no", help: "fix it", at: time, retryAt: time, revision: .none)
        let changes: [ACMEStateChange.Change] = names.dropFirst().map { .failed(name: $0, failure, endsOrder: true) }
        for change in changes + [.issued(name: names[0], expired)] {
            _ = sources.state.apply(.changeCertificates(ACMEStateChange(change, term: Term(1), at: time)))
        }
        let summaries = Set(
            sources.currentProblems().all.map { $0.summary.replacing("no new certificate for ", with: "") })
        #expect(
            summaries.count == 11
                && summaries.isSuperset(of: ["n0.test: the current one has expired", "n1.test: no", "3 other names"]))
        #expect(sources.currentProblems().all.allSatisfy { $0.severity == .outage })
        if var plain = sources.configuration?.listeners[0] {
            (plain.redirectCertifiedTo, plain.name, plain.tls) = (plain.name, "plain", nil)
            sources.configuration?.listeners.append(plain)
        }
        #expect(sources.currentProblems().all.count { $0.severity == .outage } == 1, "the others are served over HTTP")
        for name in names { sources.interimCertificateExpiries[name] = 1 << 33 }
        #expect(Set(sources.currentProblems().all.map(\.severity)) == [.warning], "listed certificates serve the names")
    }

    @Test func aWitnessIsNoProblemButAnAddressWithoutAHolderIs() {
        var sources = Self.healthy
        func makeWitness(_ id: UInt64) {
            var vitals = NodeVitals(pid: 100 + Int32(id))
            vitals.canHoldAddresses = false
            sources.lastReports[NodeID(id)]?.vitals = vitals
        }
        sources.localVitals.canHoldAddresses = true
        makeWitness(3)
        #expect(sources.currentProblems().all == [])
        makeWitness(1)
        sources.lastReports[NodeID(1)]?.report.heldAddresses = []
        #expect(sources.currentProblems().all.map(\.severity) == [.outage, .warning])
        #expect(
            sources.currentProblems().all.first?.summary.hasSuffix("not held by any node: the leader gw1 is a witness")
                == true)
        sources.localVitals.canHoldAddresses = false
        #expect(sources.currentProblems().all.map(\.severity) == [.warning])
    }

    @Test func routedUpstreamWithoutUsableBackendIsAnOutage() {
        var sources = Self.healthy
        disable([Self.first, Self.second], &sources)
        let problem = sources.currentProblems().all.first
        #expect(problem?.severity == .outage && problem?.effect == "clients get 503")
        #expect(
            problem?.summary
                == "upstream app has no usable backend: 10.0.0.1:80 is disabled, 10.0.0.2:80 is disabled")
        #expect(problem?.command == "gwnode backend enable app 10.0.0.1:80")
        sources.configuration?.routes = []
        #expect(sources.currentProblems().all == [], "nobody asks it")
        sources.configuration?.routes = [Route(path: "/", upstream: "app")]
        sources.configuration?.upstreams[0].backends = []
        #expect(sources.currentProblems().all.first?.summary == "upstream app has no backends")
        sources.configuration?.upstreams[0].names = [BackendDNSName(host: "app.internal", port: 80)]
        let unresolved = sources.currentProblems().all.first
        #expect(unresolved?.summary == "upstream app has no backends: app.internal:80 has no address")
        #expect(unresolved?.command == "getent ahosts app.internal")
    }

    @Test func aLastResortThatServesOnTheHolderIsNoOutage() throws {
        var sources = Sample.sources()
        disable([Self.first], &sources)
        func severity() -> ClusterProblem.Severity? {
            sources.currentProblems().all.first { $0.subject == "upstream app" }?.severity
        }
        sources.localVitals.servingLastResorts = [BackendFingerprint(Self.second)]
        #expect(severity() == .outage, "only a standby reaches it")
        let report = try NodeVitals(decoding: sources.localVitals.encoded())
        sources.lastReports[NodeID(1)]?.vitals = report
        #expect(severity() == .degraded)
    }

    @Test func statusIncludesDNSReportsOfResolvingNode() {
        var sources = Self.healthy
        sources.configuration?.upstreams[0].backends[1].name = "app.internal"
        sources.configuration?.upstreams[0].names = [BackendDNSName(host: "app.internal", port: 80)]
        #expect(sources.document().upstreams[0].names?.first?.ageSeconds == nil)
        var resolver = DNSResolver(servers: ResolvConf([SocketAddress("10.0.0.53:53")!]))
        _ = resolver.replaceNames([.host("app.internal"): []])
        sources.localVitals.dnsReports = resolver.records.map { name, record in
            var report = DNSResolutionStatus(name, record, at: .zero)
            (report.answeredAt, report.problem) = (.now(), "no such name")
            return report
        }
        let name = sources.document().upstreams[0].names?.first
        #expect(name?.name == "app.internal:80" && name?.addresses == ["10.0.0.2:80"])
        #expect(name?.ageSeconds == 0 && name?.problem == "no such name")
    }

    @Test func disabledBackendIsNoProblemIfAnotherIsUsable() {
        var sources = Self.healthy
        disable([Self.first], &sources)
        #expect(sources.currentProblems().all == [])
    }

    @Test func missingConfigurationIsAnOutage() {
        var sources = Self.healthy
        (sources.state, sources.configuration) = (ClusterState(), nil)
        let problems = sources.currentProblems().all
        #expect(problems.map(\.severity) == [.outage] && problems.first?.command == "gwnode config apply FILE")
    }

    @Test func includesProblemsOfOtherNodesWithNodeName() {
        var sources = Self.healthy
        let timestamp = WallTime(millisecondsSince1970: 5)
        var vitals = NodeVitals(pid: 101)
        vitals.problems.record(
            ClusterProblem("listener web", .outage, summary: "port 80 is taken", effect: "no answers", since: timestamp)
        )
        sources.lastReports[NodeID(1)]?.vitals = vitals
        // The report carries the same text.
        sources.lastReports[NodeID(1)]?.report.problems = ["port 80 is taken"]
        let problems = sources.currentProblems().all
        #expect(problems.map(\.summary) == ["gw1: port 80 is taken"] && problems.first?.since == timestamp)
        #expect(sources.document().problems.first?.severity == "outage")
        sources.connected = [NodeID(3)]
        let remaining = sources.currentProblems().all.map(\.subject)
        #expect(remaining.contains("node gw1") && !remaining.contains("gw1 listener web"), "a dead node says nothing")
    }

    @Test func whatSeveralNodesReportAlikeIsOneProblem() {
        var sources = Self.healthy
        let problem = ClusterProblem("part shop", .outage, summary: "cannot use part shop", effect: "", since: .now())
        sources.localVitals.problems.record(problem)
        sources.lastReports[NodeID(1)]?.vitals.problems.record(problem)
        let problems = sources.document().problems
        #expect(problems.map(\.what) == ["gw1, gw2: cannot use part shop"])
        #expect(problems.first?.subjects == ["gw1 part shop", "gw2 part shop"])
    }

    @Test func aDeadMachineIsOneProblemInAllItsUpstreams() {
        var status = Self.healthy.document()
        status.upstreams = (0..<40).map { [template = status.upstreams[0]] number in
            var upstream = template
            upstream.name = "site\(number)"
            (upstream.backends[1].address, upstream.backends[1].healthy) = ("10.0.0.9:\(8000 + number)", false)
            return upstream
        }
        let groups = Self.healthy.problemGroups(of: status)
        #expect(groups.map(\.subjects.count) == [40])
        #expect(groups.first?.problem.summary.hasPrefix("10.0.0.9 is down") == true)
    }

    @Test func backendsOnAMissingNodeBelongToItsProblem() {
        var status = Self.healthy.document()
        (status.nodes[2].raft, status.nodes[2].alive, status.nodes[2].drained) = ("10.0.0.2:8101", false, true)
        status.upstreams[0].backends[1].healthy = false
        let groups = Self.healthy.problemGroups(of: status)
        #expect(groups.map(\.subjects) == [["node gw3", "backends of app"]])
        #expect(groups.first?.expectation == .maintenance)
    }

    @Test func sortsProblemsBySeverity() {
        var sources = Self.healthy
        // Outages are sorted by start time, and both of these are to start in the same evaluation.
        sources.problemStartTimes = nil
        sources.connected = [NodeID(1)]
        disable([Self.first, Self.second], &sources)
        #expect(sources.currentProblems().all.map(\.severity) == [.outage, .degraded])
        (sources.hasQuorum, sources.connected, sources.localReport.heldAddresses) = (false, [], [])
        #expect(sources.document().problems.first?.subject == "quorum")
    }

    @Test(arguments: [false, true]) func onlyALastingLossOfTheQuorumSuggestsANewCluster(hasLasted: Bool) throws {
        var sources = Self.healthy
        (sources.hasQuorum, sources.connected, sources.localReport.heldAddresses) = (false, [], [])
        let old = ClusterProblem("quorum", .outage, summary: "", effect: "", since: WallTime(secondsSince1970: 1))
        if hasLasted { _ = sources.problemStartTimes?.backdate([old], at: sources.now) }
        let problem = try #require(sources.currentProblems().all.first { $0.subject == "quorum" })
        #expect(problem.effect.contains("address hold"))
        #expect(problem.effect.contains("force-new-cluster") == hasLasted)
    }

    @Test(arguments: [false, true]) func aLoneHolderIsToldToForceOnlyIfAVoterIsMissing(allRun: Bool) {
        var status = Self.healthy.document()
        (status.quorum, status.nodes[0].holdsAloneSince) = (false, "2027-01-01T00:00:00Z")
        status.nodes[1].alive = allRun
        let problems = ClusterProblemEvaluator.problems(of: status, at: .now())
        #expect(problems.contains { $0.command?.contains("force-new-cluster") == true } == !allRun)
        #expect(problems.contains { $0.effect.contains("round trip") } == allRun)
    }

    @Test func aLearnerWithoutVotersIsNotToldToHold() throws {
        var status = Self.healthy.document()
        status.quorum = false
        status.nodes[0].member = .learner
        for index in status.nodes.indices.dropFirst() { status.nodes[index].alive = false }
        for index in status.virtualAddresses.indices { status.virtualAddresses[index].holder = nil }
        let problem = try #require(
            ClusterProblemEvaluator.problems(of: status, at: .now()).first { $0.subject == "quorum" })
        #expect(!problem.effect.contains("address hold"))
    }

    @Test func problemKeepsItsStartTime() {
        let startTimes = ProblemStartTimeTracker()
        func reportedStart(_ subjects: String..., at milliseconds: Int64) -> WallTime? {
            let time = WallTime(millisecondsSince1970: milliseconds)
            let problems = subjects.map { ClusterProblem($0, .outage, summary: "", effect: "", since: time) }
            return startTimes.backdate(problems, at: Instant.zero + .milliseconds(UInt64(milliseconds))).first?.since
        }
        let (first, later) = (WallTime(millisecondsSince1970: 1000), WallTime(millisecondsSince1970: 80_000))
        #expect(reportedStart("a", at: 1000) == first)
        #expect(reportedStart("a", at: 60_000) == first, "nobody looked for a while")
        #expect(reportedStart(at: 61_000) == nil)
        #expect(reportedStart("a", at: 62_000) == first, "it was away for a moment")
        #expect(reportedStart(at: 70_000) == nil)
        #expect(reportedStart("a", at: 80_000) == later, "it was away")
    }

    @Test func aBusyBackendIsAWarning() {
        var sources = Self.healthy
        let change = HealthReportChange(
            node: NodeID(1), changes: [.init(Self.second, .busy)], at: WallTime(millisecondsSince1970: 0))
        _ = sources.state.apply(.reportHealth(change))
        let problems = sources.currentProblems().all
        #expect(problems.map(\.subject) == ["load on app"] && problems.first?.severity == .warning)
    }
}
