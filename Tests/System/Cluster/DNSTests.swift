import FoundationEssentials
import Glibc
import NameServer
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// Tests backends that are configured by DNS name, with a DNS server whose records change.
    @Suite struct DNSTests {
        /// Demo backends that each have their own IP address and use the same port, as containers do.
        private final class Containers {
            let port: UInt16
            let addresses: [String]
            private var processes: [ChildProcess] = []

            init(_ count: Int) throws {
                port = freePort()
                let net = "127.\(UInt8.random(in: 2...250)).\(UInt8.random(in: 1...250))"
                addresses = (1...count).map { "\(net).\($0)" }
                for (index, address) in addresses.enumerated() {
                    processes.append(
                        try ChildProcess(
                            TestCluster.binary,
                            ["demo-backend", "--listen", "\(address):\(port)", "--name", "c\(index)"]))
                    let endpoint = SocketAddress("\(address):\(port)")!
                    try #require(eventually { try? BlockingClient.get(endpoint) } != nil)
                }
            }

            deinit {
                for process in processes {
                    process.signal(SIGKILL)
                    _ = process.wait()
                }
            }

            func records(_ indices: Int...) -> [Zone.Record] { indices.map { .address(addresses[$0]) } }
            func endpoints(_ indices: Int...) -> Set<String> { Set(indices.map { "\(addresses[$0]):\(port)" }) }
        }

        private func backends(_ cluster: TestCluster, at node: Int) -> Set<String>? {
            cluster.status(of: node).map { Set($0.upstreams.first { $0.name == "app" }?.backends.map(\.address) ?? []) }
        }

        private func expectBackends(
            _ endpoints: Set<String>, on cluster: TestCluster, _ step: Comment,
            sourceLocation: SourceLocation = #_sourceLocation
        ) {
            for node in cluster.nodes where node.process != nil {
                let isSame = eventually(every: 25) { backends(cluster, at: node.id) == endpoints ? true : nil }
                #expect(isSame == true, "\(step), gw\(node.id)\n\(cluster.logs())", sourceLocation: sourceLocation)
            }
        }

        @Test func allNodesFollowDNSChangesWithoutFailedRequests() throws {
            let containers = try Containers(3)
            var zone = Zone()
            zone.records["app.test"] = containers.records(0)
            let server = try NameServer(zone)
            let cluster = try TestCluster(backends: 1, extraSettings: "nameServers: [\"\(server.address)\"],")
            let text = cluster.gatewayFile().replacing(
                "upstreams: [",
                with: "upstreams: [{ name: \"app\", backends: [\"app.test:\(containers.port)\"], health: \"/\" }, "
            ).replacing("routes: [", with: "routes: [{ path: \"/app\", upstream: \"app\" }, ")
            try cluster.applyAndWait(text)
            expectBackends(containers.endpoints(0), on: cluster, "the first answer")
            try cluster.waitUntilAllWorkersRespond("/app") { $0.fields["x-backend"] == "c0" }
            let load = try LoadProbe(cluster.nodes[0].proxy, path: "/app", intervalMilliseconds: 1)
            try #require(load.waitForSuccesses(50))

            let changeTime = Instant.now()
            server.change { $0.records["app.test"] = containers.records(0, 1) }
            let isUsed = eventually {
                (try? BlockingClient.get(cluster.nodes[0].proxy, "/app"))?.fields["x-backend"] == "c1" ? true : nil
            }
            #expect(isUsed == true, "\(cluster.logs())")
            print("a new address had its first request after \(Instant.now() - changeTime)")
            expectBackends(containers.endpoints(0, 1), on: cluster, "a new address")
            server.change { $0.records["app.test"] = containers.records(1, 2) }
            expectBackends(containers.endpoints(1, 2), on: cluster, "another one gone")

            server.stop()
            let problem = eventually(every: 100) { () -> String? in
                guard let (_, text) = try? cluster.run(["status"]) else { return nil }
                return text.contains("cannot resolve app.test") ? text : nil
            }
            #expect(problem?.contains("its last known addresses stay in use") == true, "\(problem ?? "none")")
            try #require(load.waitForSuccesses(50))
            expectBackends(containers.endpoints(1, 2), on: cluster, "without a name server")
            let outcome = load.stop()
            #expect(outcome.failures.isEmpty, "\(outcome.failures)\n\(cluster.logs())")

            // A new leader that never got a DNS answer uses the addresses in the replicated state.
            cluster.kill(try cluster.leader())
            let next = cluster.nodes[try cluster.leader() - 1]
            try cluster.waitUntilServing()
            expectBackends(containers.endpoints(1, 2), on: cluster, "under another leader")
            #expect((try? BlockingClient.get(next.proxy, "/app"))?.status == 200)

            let restartedServer = try NameServer(zone, at: server.address)
            defer { restartedServer.stop() }
            expectBackends(containers.endpoints(0), on: cluster, "with a name server again")
        }
    }
}
