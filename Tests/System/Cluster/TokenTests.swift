import FoundationEssentials
import Glibc
import Model
import Posix
import State
import Synchronization
import Testing
import Waiting

/// A client that sends requests with JWTs in a loop. It expects valid tokens to be accepted and forged ones to be
/// refused.
private final class TokenProbe: Sendable {
    private let state = Lock((good: 0, forged: 0, wrong: [String](), isStopping: false))
    private let thread = Lock<Posix.Thread?>(nil)

    init(_ address: SocketAddress, _ issuer: TestKeyServer) throws {
        let thread = try Posix.Thread(name: "tokens") { [self] in
            while !state.withLock({ $0.isStopping }) { try? sendRequests(address, issuer) }
        }
        self.thread.withLock { $0 = thread }
    }

    private func sendRequests(_ address: SocketAddress, _ issuer: TestKeyServer) throws {
        var client = try BlockingClient(address)
        var count = 0
        while !state.withLock({ $0.isStopping }) {
            count += 1
            let isForged = count % 16 == 0
            let token = try isForged ? TestKeyServer.forgedToken() : issuer.token()
            let response = try client.request("GET", "/secured", fields: ["Authorization": "Bearer \(token)"])
            state.withLock { state in
                if isForged { state.forged += 1 } else { state.good += 1 }
                if response.status != (isForged ? 401 : 200) {
                    state.wrong.append("\(address): \(isForged ? "forged" : "good") token, \(response.status)")
                }
            }
        }
    }

    var validCount: Int { state.withLock { $0.good } }

    func stop() -> (good: Int, forged: Int, wrong: [String]) {
        state.withLock { $0.isStopping = true }
        thread.withLock { $0 }?.join()
        return state.withLock { ($0.good, $0.forged, $0.wrong) }
    }
}

extension ClusterTests {
    /// Tests JWT authentication, for which the cluster shares one key set per issuer.
    @Suite struct TokenTests {
        private func makeCluster(_ issuer: TestKeyServer) throws -> TestCluster {
            let cluster = try TestCluster()
            let file = cluster.gatewayFile().replacing(
                "routes: [",
                with: """
                    authProviders: [{ name: "accounts", type: "jwt", allowAnyAudience: true, keys: "http://\(issuer.address)/keys" }],
                    routes: [{ path: "/secured", upstream: "round-robin", auth: ["accounts"] },
                    """)
            try cluster.applyAndWait(file)
            for node in cluster.nodes {
                try #require(waitForStatus(node.proxy, try issuer.token(), 200), "\(cluster.logs())")
            }
            return cluster
        }

        private func waitForStatus(_ address: SocketAddress, _ token: String, _ status: Int) -> Bool {
            eventually {
                var client = try? BlockingClient(address)
                let fields = ["Authorization": "Bearer \(token)"]
                return (try? client?.request("GET", "/secured", fields: fields))?.status == status ? true : nil
            } ?? false
        }

        /// Waits until the issuer's keys are in the replicated state. Returns false on timeout.
        private func hasKeys(_ cluster: TestCluster) -> Bool {
            eventually {
                let path = "\(cluster.directory)/keys-\(UInt32.random(in: 0 ... .max)).backup"
                guard let saved = try? cluster.run(["snapshot", "save", path, "--key-saved-separately"]),
                    saved.status == 0,
                    let file = try? Data(contentsOf: URL(filePath: path)),
                    let archive = try? SnapshotArchive(decoding: Array(file)),
                    let state = try? ReplicatedState(decoding: archive.state)
                else { return nil }
                return state.cluster.issuerKeys.entries.isEmpty ? nil : true
            } ?? false
        }

        @Test func keysRotateUnderLoad() throws {
            let issuer = try TestKeyServer()
            let cluster = try makeCluster(issuer)
            let start = Instant.now()
            let initialFetches = issuer.requestTimes.count
            let probes = try ([cluster.virtualAddress] + cluster.nodes.map(\.proxy)).map { try TokenProbe($0, issuer) }
            for _ in 0..<4 {
                let fetches = issuer.requestTimes.count
                try issuer.rotate()
                // From here on, each probe counts at most one token that was signed with the previous key.
                let good = probes.map(\.validCount)
                let isServed = eventually {
                    issuer.requestTimes.count > fetches && zip(probes, good).allSatisfy { $0.validCount > $1 + 8 }
                        ? true : nil
                }
                #expect(isServed == true, "\(cluster.logs())")
            }
            let counts = probes.map { $0.stop() }
            let seconds = (Instant.now() - start).seconds
            let fetches = issuer.requestTimes.count - initialFetches
            print("tokens: \(counts), the issuer was asked \(fetches) times in \(seconds) s")
            #expect(counts.allSatisfy { $0.wrong.isEmpty && $0.forged > 0 }, "\(counts)\n\(cluster.logs())")
            #expect(Double(fetches) <= seconds + 2)
        }

        @Test func aNodeStartsWithoutTheIssuer() throws {
            let issuer = try TestKeyServer()
            let cluster = try makeCluster(issuer)
            try #require(hasKeys(cluster), "\(cluster.logs())")
            try cluster.waitUntilCaughtUp()
            let token = try issuer.token()
            issuer.stop()
            let fetches = issuer.requestTimes.count
            let node = try cluster.leader() % 3 + 1
            cluster.kill(node)
            try cluster.start(node)
            try cluster.waitUntilConfigurationIsActive()
            #expect(waitForStatus(cluster.nodes[node - 1].proxy, token, 200), "\(cluster.logs())")
            // After a restart of all nodes, the keys can come only from the Raft log.
            for node in 1...3 { cluster.kill(node) }
            for node in 1...3 { try cluster.start(node) }
            try cluster.waitUntilConfigurationIsActive()
            for node in cluster.nodes { #expect(waitForStatus(node.proxy, token, 200), "\(cluster.logs())") }
            #expect(issuer.requestTimes.count == fetches)
        }
    }
}
