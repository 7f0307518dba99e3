import Model
import Node
import Posix
import State
import Testing

@Suite struct ServedConfigurationLoaderTests {
    private let node: TestNode
    private let loader: ServedConfigurationLoader
    private let lastKnown: LastKnownConfiguration
    private let unreadable: ClusterStateCommand

    init() throws {
        node = try TestNode()
        loader = ServedConfigurationLoader(node.configuration, node.dataPlane)
        lastKnown = LastKnownConfiguration(dataDirectory: node.directory)
        unreadable = .configure(
            "{ keyOfANewerVersion: 1 }", as: try GatewayConfiguration(source: GatewayConfiguration.source()))
    }

    @Test func parsesARevisionOnceAndSavesIt() throws {
        let source = GatewayConfiguration.source(port: 81)
        try node.apply(.configure(source))
        let loaded = try #require(loader.update(node.state))
        #expect(loaded.configuration.listeners.map(\.port) == [81] && loaded.revision == node.state.revision)
        sleep(for: ServedConfigurationLoader.minParseInterval)
        #expect(loader.update(node.state) == nil)
        #expect(!lastKnown.exists)
        loader.save()
        #expect(lastKnown.load() == source)
    }

    @Test func startsFromTheLastKnownFileIfTheRevisionIsUnreadable() throws {
        lastKnown.save(GatewayConfiguration.source(port: 82))
        try node.apply(unreadable)
        let loaded = try #require(loader.update(node.state))
        #expect(loaded.configuration.listeners.map(\.port) == [82] && loaded.revision == nil)
    }

    @Test func keepsServingThePreviousRevisionIfTheNextIsUnreadable() throws {
        lastKnown.save(GatewayConfiguration.source(port: 82))
        let source = GatewayConfiguration.source(port: 81)
        try node.apply(.configure(source))
        _ = loader.update(node.state)
        try node.apply(unreadable)
        sleep(for: ServedConfigurationLoader.minParseInterval)
        #expect(loader.update(node.state) == nil)
        loader.save()
        #expect(lastKnown.load() == source)
    }

    @Test func servesNothingIfTheLastKnownFileIsUnreadableToo() throws {
        lastKnown.save("{")
        try node.apply(unreadable)
        #expect(loader.update(node.state) == nil)
    }
}
