import Admin
import Glibc
import Model
import Node
import Ports
import Posix
import Proxy
import Testing
import VirtualIP

@Suite final class ClientListenerControllerTests {
    private let node: TestNode
    private let workers: WorkerPool
    private let listeners: ClientListenerController
    private let web: ListenAddressSet
    private let nothing: ListenAddressSet

    init() throws {
        node = try TestNode()
        workers = try WorkerPool(DataPlaneOptions(engine: .epoll), table: node.dataPlane.emptyTable())
        listeners = ClientListenerController(workers, node.dataPlane.vitals)
        web = ListenAddressSet(node: node.configuration, gateway: try .init(source: GatewayConfiguration.source()))
        nothing = ListenAddressSet(node: node.configuration, gateway: .init(listeners: [], routes: [], upstreams: []))
    }

    deinit { workers.stop() }

    private var closedPorts: UInt16 { node.dataPlane.vitals.current.impairments[.closedPort]?.count ?? 0 }

    @Test func reportsAPortInUseUntilARetrySucceeds() throws {
        let other = try Socket.listen(on: node.address)
        listeners.listen(as: web)
        #expect(node.problems == ["listener \(node.address)"] && closedPorts == 1)
        // Closing would not suffice, because a process that another test is spawning may hold a copy of the socket.
        shutdown(other.raw, Int32(SHUT_RDWR))
        listeners.retryListeners()
        #expect(node.problems == [] && closedPorts == 0 && node.address.acceptsConnections)
    }

    @Test func closesAListenerThatHasLostItsCertificate() {
        listeners.listen(as: web)
        #expect(node.address.acceptsConnections)
        var settings = ListenerSettingsMap()
        settings.set(nil, at: node.address)
        listeners.apply(settings)
        #expect(!node.address.acceptsConnections && closedPorts == 1)
        listeners.listen(as: nothing)
        #expect(node.problems == [] && closedPorts == 0)
    }
}

@Suite struct ListenAddressSetTests {
    private let node: TestNode

    init() throws { node = try TestNode() }

    private func endpoints() throws -> [String] {
        let source = GatewayConfiguration.source(extra: #"virtualAddresses: ["127.0.0.100"]"#)
        let set = ListenAddressSet(node: node.configuration, gateway: try GatewayConfiguration(source: source))
        return set.endpoints.map { "\($0.address)\($0.isVirtual ? " virtual" : "")" }.sorted()
    }

    @Test func virtualAddressesGetListenersOnlyWithAGuard() throws {
        node.configuration.virtualAddress = .loopback
        #expect(try endpoints() == ["\(node.address)"])
        node.configuration.virtualAddress = .netlink(interface: "lo")
        #expect(try endpoints() == ["127.0.0.100:8080 virtual", "\(node.address)"])
    }

    @Test func withoutIPv6OnlyTheIPv4WildcardIsOpen() throws {
        let gateway = try GatewayConfiguration(
            source:
                "{ virtualAddresses: ['2001:db8::1'], listeners: [{ name: 'old', port: 81, ipv6: false }], routes: [{ path: '/', respond: {} }] }"
        )
        node.configuration.virtualAddress = .netlink(interface: "lo")
        #expect(
            ListenAddressSet(node: node.configuration, gateway: gateway).endpoints.map { "\($0.address)" } == [
                "0.0.0.0:81"
            ])
        #expect(!gateway.virtualAddresses.contains(where: gateway.listeners[0].isServed))
    }

    @Test func wildcardListenerCoversTheVirtualAddresses() throws {
        node.configuration.virtualAddress = .netlink(interface: "lo")
        node.configuration.listen = ["web": SocketAddress(ip: IPAddress(v4: 0), port: 8080)]
        #expect(try endpoints() == ["0.0.0.0:8080"])
    }

    @Test func witnessListensNowhere() throws {
        node.configuration.isWitness = true
        #expect(try endpoints() == [])
    }
}
