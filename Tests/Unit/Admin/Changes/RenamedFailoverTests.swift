import Admin
import Model
import Posix
import State
import Testing

@Suite struct RenamedFailoverTests {
    private static func files(_ names: String...) -> [String: String] {
        let upstreams = names.map {
            "{ name: '\($0)', algorithm: 'failover', backends: ['10.0.0.1:5432', '10.0.0.2:5432', '10.0.0.3:5432'] }"
        }
        let listeners = "listeners: [{ name: 'db', port: 5432, forwardTo: '\(names[0])' }]"
        return ["main": "{ \(listeners), upstreams: [\(upstreams.joined(separator: ", "))] }"]
    }

    private static func key(_ upstream: String, _ number: Int) -> BackendKey {
        BackendKey(upstream: upstream, address: SocketAddress("10.0.0.\(number):5432")!)
    }

    private func cluster(at level: FeatureLevel = .sixth) throws -> ChangedCluster {
        var cluster = try ChangedCluster(Self.files("old"), level: level)
        try cluster.select(Self.key("old", 2))
        return cluster
    }

    @Test(arguments: [FeatureLevel.third, .fifth, .sixth]) func theSelectionCarriesOver(level: FeatureLevel) throws {
        var cluster = try cluster(at: level)
        let review = ChangeReview(
            of: .configuration(try cluster.difference(Self.files("new")), ProbeReport()), at: ChangedCluster.time)
        #expect(review.harms == [] && review.effects.contains("keeps 10.0.0.2:5432 selected in new"))
        try cluster.apply(Self.files("new"))
        #expect(cluster.state.selectedBackends == ["new": Self.key("new", 2).address])
    }

    @Test func aRollbackOfTheNameUndoesNoFailover() throws {
        var cluster = try cluster()
        let revision = cluster.state.revision
        try cluster.apply(Self.files("new"))
        try cluster.select(Self.key("new", 3))
        try cluster.rollBack(to: revision)
        #expect(cluster.state.selectedBackends == ["old": Self.key("old", 3).address])
    }

    @Test func anUpstreamThatStaysPassesNothingOn() throws {
        var cluster = try cluster()
        try cluster.apply(Self.files("old", "reads"))
        #expect(cluster.state.selectedBackends["old"] == Self.key("old", 2).address)
        #expect(cluster.state.selectedBackends["reads"] != Self.key("reads", 2).address)
    }
}
