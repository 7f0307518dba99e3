import Admin
import FoundationEssentials
import Model
import Posix
import Raft
import State
import Testing

@testable import GatewayTestKit

@Suite struct StatusSourcesTests {
    private let second = BackendKey(upstream: "app", address: SocketAddress("10.0.0.2:80")!)

    /// Compares the complete document, so that a change to any key fails the test.
    @Test func jsonKeysAreStable() throws {
        var document = Sample.sources().document()
        for index in document.problems.indices { document.problems[index].since = "2026-11-22T13:07:05.123Z" }
        let text = String(decoding: AdminResponse.json(document).body, as: UTF8.self)
        let expected = """
            {
              "cluster" : "demo",
              "failover" : {
                "command" : "gwnode help run",
                "summary" : "it needs gw3",
                "toleratedFailures" : 0
              },
              "featureLevel" : 1,
              "leader" : 1,
              "nodes" : [
                {
                  "admin" : "127.0.0.1:8091",
                  "alive" : true,
                  "appliedIndex" : 17,
                  "clientPorts" : "unknown",
                  "commitIndex" : 17,
                  "conditions" : [

                  ],
                  "drained" : false,
                  "engine" : "epoll",
                  "fence" : "guard",
                  "id" : 1,
                  "member" : "voter",
                  "movedConnections" : {
                    "away" : 0,
                    "guarded" : 0,
                    "here" : 0,
                    "lost" : 0
                  },
                  "name" : "gw1",
                  "pid" : 101,
                  "problems" : [

                  ],
                  "raft" : "127.0.0.1:8101",
                  "rebuiltConnections" : {
                    "ended" : 0,
                    "gone" : 0,
                    "here" : 0,
                    "known" : 0,
                    "refused" : 0,
                    "shared" : 0
                  },
                  "role" : "leader",
                  "term" : 3,
                  "trailing" : 0,
                  "transition" : null,
                  "version" : "0.1.0"
                },
                {
                  "admin" : "127.0.0.1:8092",
                  "alive" : true,
                  "appliedIndex" : 15,
                  "clientPorts" : "unknown",
                  "commitIndex" : 17,
                  "conditions" : [

                  ],
                  "drained" : false,
                  "engine" : "epoll",
                  "featureLevel" : \(FeatureLevel.newest.rawValue),
                  "fence" : "guard",
                  "id" : 2,
                  "member" : "voter",
                  "movedConnections" : {
                    "away" : 0,
                    "guarded" : 0,
                    "here" : 0,
                    "lost" : 0
                  },
                  "name" : "gw2",
                  "pid" : 102,
                  "problems" : [

                  ],
                  "raft" : "127.0.0.1:8102",
                  "rebuiltConnections" : {
                    "ended" : 0,
                    "gone" : 0,
                    "here" : 0,
                    "known" : 0,
                    "refused" : 0,
                    "shared" : 0
                  },
                  "role" : "follower",
                  "term" : 3,
                  "trailing" : 2,
                  "transition" : null,
                  "version" : "0.1.0"
                },
                {
                  "admin" : "127.0.0.1:8093",
                  "alive" : false,
                  "appliedIndex" : 9,
                  "commitIndex" : 17,
                  "drained" : false,
                  "engine" : "epoll",
                  "fence" : "guard",
                  "id" : 3,
                  "member" : "voter",
                  "movedConnections" : {
                    "away" : 0,
                    "guarded" : 0,
                    "here" : 0,
                    "lost" : 0
                  },
                  "name" : "gw3",
                  "pid" : 103,
                  "problems" : [

                  ],
                  "raft" : "127.0.0.1:8103",
                  "rebuiltConnections" : {
                    "ended" : 0,
                    "gone" : 0,
                    "here" : 0,
                    "known" : 0,
                    "refused" : 0,
                    "shared" : 0
                  },
                  "role" : "unreachable",
                  "term" : 3,
                  "trailing" : 8,
                  "transition" : null,
                  "version" : "0.1.0"
                }
              ],
              "olderMembers" : [
                "gw1 (version 0.1.0)",
                "gw2 (version 0.1.0)",
                "gw3 (not started yet)"
              ],
              "problems" : [
                {
                  "effect" : "the other nodes serve clients; one more failure is an outage",
                  "severity" : "degraded",
                  "since" : "2026-11-22T13:07:05.123Z",
                  "subject" : "node gw3",
                  "what" : "gw3 is unreachable"
                },
                {
                  "command" : "gwnode backend list",
                  "effect" : "1 of 2 backends get its requests",
                  "severity" : "degraded",
                  "since" : "2026-11-22T13:07:05.123Z",
                  "subject" : "backends of app",
                  "what" : "app 10.0.0.2:80 is down (connect refused)"
                }
              ],
              "quorum" : true,
              "readiness" : [
                {
                  "node" : 1,
                  "ready" : true,
                  "reasons" : [

                  ]
                },
                {
                  "node" : 2,
                  "ready" : true,
                  "reasons" : [

                  ]
                },
                {
                  "node" : 3,
                  "ready" : false,
                  "reasons" : [
                    "is unreachable"
                  ]
                }
              ],
              "revision" : 1,
              "stale" : false,
              "term" : 3,
              "upstreams" : [
                {
                  "algorithm" : "round-robin",
                  "backends" : [
                    {
                      "activeRequests" : 5,
                      "address" : "10.0.0.1:80",
                      "healthy" : true,
                      "mode" : "enabled",
                      "reason" : "not checked",
                      "weight" : 1
                    },
                    {
                      "activeRequests" : 0,
                      "address" : "10.0.0.2:80",
                      "healthy" : false,
                      "mode" : "enabled",
                      "reason" : "connect refused",
                      "weight" : 5
                    }
                  ],
                  "name" : "app",
                  "routed" : true
                }
              ],
              "virtualAddresses" : [
                {
                  "address" : "127.0.0.100",
                  "holder" : 1
                }
              ]
            }

            """
        #expect(text == expected)
        let decoded = try JSONDecoder().decode(StatusDocument.self, from: Data(text.utf8))
        #expect(decoded == document)
    }

    @Test func unknownsAreNull() throws {
        var sources = Sample.sources()
        sources.leader = nil
        sources.lastReports = [:]
        let document = sources.document()
        #expect(document.leader == nil)
        #expect(document.virtualAddresses[0].holder == nil)
        #expect(document.nodes[0].pid == nil && !document.nodes[0].alive)
        let text = String(decoding: AdminResponse.json(document).body, as: UTF8.self)
        #expect(text.contains("\"leader\" : null") && text.contains("\"pid\" : null"))
        #expect(text.contains("\"holder\" : null"))
    }

    @Test func theLaterTermHoldsTheAddress() {
        var sources = Sample.sources()
        sources.localReport.heldAddresses = Sample.configuration.virtualAddresses
        sources.localReport.term = Term(4)
        #expect(sources.document().virtualAddresses[0].holder == 2)
    }

    @Test(arguments: [true, false]) func aLeaderWhoseReportsAreStuckServesWhileItIsHeard(hearsLeader: Bool) {
        var sources = Sample.sources()
        sources.now = sources.now + .seconds(2)
        (sources.hasQuorum, sources.hearsLeader) = (false, hearsLeader)
        let document = sources.document()
        #expect(document.nodes[0].alive == hearsLeader)
        #expect(document.virtualAddresses[0].holder == (hearsLeader ? 1 : nil))
    }

    @Test(arguments: [true, false]) func aFollowerWithoutReportsClaimsNoOutageWhileItHearsTheLeader(hearsLeader: Bool) {
        var sources = Sample.sources()
        sources.now = sources.now + .seconds(2)
        sources.lastReports[NodeID(1)]?.report.heldAddresses = []
        (sources.hasQuorum, sources.hearsLeader) = (false, hearsLeader)
        let summaries = sources.currentProblems().all.map(\.summary)
        #expect(summaries.contains { $0.hasPrefix("no quorum") } == !hearsLeader)
        #expect(summaries.contains { $0.hasPrefix("this node hears the leader gw1") } == hearsLeader)
    }

    private func standing(_ own: HealthVerdict, in sources: ClusterStatusInputs) -> BackendStanding {
        BackendStanding(
            ReplicatedBackendState(), own: own, in: Sample.configuration.upstreams[0], isLocal: false,
            isLogCurrent: sources.hasQuorum)
    }

    @Test func showsTheOldVerdictThatANodeFollowsAfterAColdStart() throws {
        var (sources, upstream) = (Sample.sources(), Sample.configuration.upstreams[0])
        sources.hasQuorum = false
        upstream.health = HealthCheck()
        upstream.health?.allowsLastResort = false
        let record = try #require(sources.state.backends[second])
        sources.localBackends[second] = .init(
            BackendStanding(record, own: nil, in: upstream, isLocal: false, isLogCurrent: false))
        let backend = sources.document().upstreams[0].backends[1]
        #expect(!backend.healthy && backend.reason == "connect refused")
    }

    @Test func usesLocalVerdictWithoutQuorum() {
        var sources = Sample.sources()
        sources.hasQuorum = false
        sources.localBackends[second] = .init(standing(HealthVerdict(.up, reason: "connected"), in: sources))
        let backend = sources.document().upstreams[0].backends[1]
        #expect(backend.healthy && backend.reason == "connected")
    }

    @Test func countsTheRequestsOfBackendsThatAReportOmits() throws {
        var sources = Sample.sources()
        var peer = try #require(sources.lastReports[NodeID(1)])
        peer.report.activeRequests = [second: 1]
        for port in 1...6000 {
            let address = try #require(SocketAddress("10.0.0.2:\(port)"))
            peer.report.activeRequests[BackendKey(upstream: "busy", address: address)] = 9
        }
        peer.vitals.setActiveRequests(peer.report.activeRequests)
        peer.report = try NodeReport(decoding: peer.report.encoded())
        peer.vitals = try NodeVitals(decoding: peer.vitals.encoded())
        sources.lastReports[NodeID(1)] = peer
        #expect(sources.document().upstreams[0].backends[1].activeRequests == 1)
        sources.lastReports[NodeID(1)]?.report.activeRequests = [:]
        #expect(sources.document().upstreams[0].backends[1].activeRequests == 0, "a complete report is newer")
    }

    @Test func reportsEjectionsByOtherNodes() {
        var sources = Sample.sources()
        sources.lastReports[NodeID(1)]?.report.ejected = [FakeNode.backend]
        #expect(sources.document().upstreams[0].backends[0].reason.hasSuffix("; ejected by gw1"))
        #expect(!sources.document().upstreams[0].backends[1].reason.contains("ejected"))
        sources.connected = []
        #expect(!sources.document().upstreams[0].backends[0].reason.contains("ejected"), "it is dead")
    }

    @Test func reportsQueuedRequestsWithReason() {
        var sources = Sample.sources()
        #expect(sources.document().upstreams[0].queue == nil)
        sources.configuration?.upstreams[0].limits = UpstreamConcurrencyLimits(requests: 100, requestsPerBackend: 60)
        sources.localReport.queues = [UpstreamQueueStatus(upstream: "app", waiting: 3, isUpstreamFull: false)]
        sources.lastReports[NodeID(1)]?.report.queues = [
            UpstreamQueueStatus(upstream: "app", waiting: 12, isUpstreamFull: true)
        ]
        let queue = sources.document().upstreams[0].queue
        #expect(queue?.waiting == 15)
        #expect(
            queue?.reason
                == "12 at gw1, where limits.requests (100) is reached; 3 at gw2, where each backend has reached limits.requestsPerBackend (60) or is unreachable"
        )
        sources.connected = []
        #expect(sources.document().upstreams[0].queue?.waiting == 3, "gw1 is dead")
        sources.configuration?.upstreams[0].limits = .standard
        #expect(sources.document().upstreams[0].queue?.reason == "3 at gw2, where no backend is reachable")
    }

    @Test func reportsLocalBackendProblems() {
        var sources = Sample.sources()
        sources.localBackends[FakeNode.backend] = .init(
            standing(HealthVerdict(.down, reason: "timed out"), in: sources))
        #expect(
            sources.document().upstreams[0].backends[0].reason
                == "up for the cluster, unreachable from this node: timed out")
        sources.localBackends[FakeNode.backend] = .init(
            standing(.unknown, in: sources), avoidance: .suspected(.connectRefused))
        #expect(sources.document().upstreams[0].backends[0].reason == "avoided for a moment: connect refused")
    }
}
