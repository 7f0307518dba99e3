import Admin
import Control
import Model
import Posix
import Raft
import State
import TLS
import Testing

@Suite struct RollbackTests {
    private static let names = ["a", "b", "c"]

    private static func randomFiles(_ random: inout RandomSource) -> [String: String] {
        func file(_ prefix: String, _ otherKeys: String) -> String {
            let names = names.shuffled(using: &random).prefix(.random(in: 1...3, using: &random))
            let upstreams = names.map { name in
                let backends = (1...4).shuffled(using: &random).prefix(.random(in: 2...4, using: &random)).map {
                    "10.0.0.\($0):80"
                }
                let algorithm = Int.random(in: 0..<4, using: &random) == 0 ? "round-robin" : "failover"
                return
                    "{ name: '\(prefix)\(name)', algorithm: '\(algorithm)', health: { type: 'none' }, backends: \(backends) },"
            }
            let routes = names.map {
                "{ path: '/\(prefix)\($0)', upstream: '\(prefix)\(names.randomElement(using: &random)!)' },"
            }
            return "{ \(otherKeys) routes: [\(routes.joined())], upstreams: [\(upstreams.joined())] }"
        }
        var files = ["main": file("", "listeners: [{ name: 'web', port: 80 }],")]
        if Bool.random(using: &random) { files["shop"] = file("shop-", "") }
        return files
    }

    private func randomCluster(_ random: inout RandomSource, level: FeatureLevel = .fifth) throws -> ChangedCluster {
        var cluster = try ChangedCluster(Self.randomFiles(&random), level: level)
        for upstream in cluster.configuration.upstreams {
            let backends = upstream.backends.map { BackendKey(upstream: upstream.name, address: $0.address) }.shuffled(
                using: &random)
            if upstream.algorithm == .failover { try cluster.select(backends[0]) }
            try cluster.set(backends[1], to: BackendAdminMode.allCases.randomElement(using: &random)!)
        }
        return cluster
    }

    /// Returns the backends that may get the requests of each route.
    private func routing(_ cluster: ChangedCluster) -> [String: Set<BackendKey>] {
        let usable = BackendStandings(
            cluster.configuration, cluster.state.backends, own: [:], isLogCurrent: true,
            selected: cluster.state.selectedBackends,
            locality: cluster.state.backendLocality
        ).usable
        return cluster.configuration.routes.reduce(into: [:]) { routing, route in
            routing[route.label] = Set(usable.filter { route.upstreams.contains($0.upstream) })
        }
    }

    @Test(arguments: UInt64(1)...60) func anyChangeAndItsRollbackRouteEveryRequestAsBefore(seed: UInt64) throws {
        var random = RandomSource(seed: seed)
        var cluster = try randomCluster(&random)
        let before = routing(cluster)
        #expect(before.values.allSatisfy { !$0.isEmpty })
        for _ in 1...3 {
            let revision = cluster.state.revision
            try cluster.apply(Self.randomFiles(&random))
            try cluster.rollBack(to: revision)
            #expect(routing(cluster) == before)
        }
    }

    @Test func aFailoverAndARevocationInBetweenStayInForce() throws {
        var failovers = 0
        for seed in UInt64(1)...60 {
            var random = RandomSource(seed: seed)
            var cluster = try randomCluster(&random)
            try cluster.commit(
                .changeConsumer(APIConsumerChange(name: "anna", .put(groups: []), author: "", at: ChangedCluster.time)))
            let before = cluster.state
            try cluster.apply(Self.randomFiles(&random))
            let changed = cluster.state.selectedBackends
            for (upstream, address) in changed {
                // The failed backend recovers, so only the selection keeps connections from it.
                for status in [HealthStatus.down, .up] {
                    let change = HealthReportChange.Change(
                        BackendKey(upstream: upstream, address: address), HealthVerdict(status, reason: "test"))
                    try cluster.commit(
                        .reportHealth(HealthReportChange(node: NodeID(1), changes: [change], at: ChangedCluster.time)))
                }
            }
            try cluster.commit(
                .changeConsumer(APIConsumerChange(name: "anna", .remove, author: "", at: ChangedCluster.time)))
            let failedOver = cluster.state.selectedBackends.filter { upstream, address in
                address != changed[upstream] && before.selectedBackends[upstream] != nil
                    && before.backends[BackendKey(upstream: upstream, address: address)] != nil
            }
            try cluster.rollBack(to: before.revision)
            #expect(failedOver.allSatisfy { cluster.state.selectedBackends[$0.key] == $0.value }, "seed \(seed)")
            #expect(cluster.state.consumers.entries.isEmpty)
            failovers += failedOver.count
        }
        #expect(failovers >= 15)
    }

    @Test(arguments: UInt64(1)...5) func nothingIsRecordedWhileOlderNodesMayRun(seed: UInt64) throws {
        var random = RandomSource(seed: seed)
        var cluster = try randomCluster(&random, level: .fourth)
        try cluster.apply(["main": "{ listeners: [{ name: 'web', port: 80 }], routes: [] }"])
        #expect(cluster.state.removedSettings == ClusterState().removedSettings)
    }

    @Test(arguments: [FeatureLevel.fourth, .fifth]) func keepsAReplacedCertificateUntilItIsRemoved(level: FeatureLevel)
        throws
    {
        var random = RandomSource(seed: 1)
        var cluster = try randomCluster(&random, level: level)
        let key = try SealingKey.random().seal([1], for: "test")
        for chain: UInt8 in [1, 2, 2] {
            try cluster.commit(
                .changeSecrets(
                    SecretChange(.setCertificate("shop", chain: [chain], key: key), author: "", at: ChangedCluster.time)
                ))
        }
        #expect(cluster.state.previousCertificates["shop"]?.chain == (level == .fifth ? [1] : nil))
        #expect(cluster.state.sealedValues.count == (level == .fifth ? 2 : 1))
        try cluster.commit(
            .changeSecrets(SecretChange(.removeCertificate("shop"), author: "", at: ChangedCluster.time)))
        #expect(cluster.state.sealedValues.isEmpty)
    }
}
