import Posix
import Testing
import VirtualIP

@Suite struct RouterSelectionTests {
    private func routers(on interface: UInt32 = 1, probe: [String], gateway: String = "10.0.0.1") -> [String] {
        let own = [
            InterfaceAddress(IPAddress("10.0.0.5")!, prefixLength: 24, interface: 1),
            InterfaceAddress(IPAddress("10.8.0.5")!, prefixLength: 24, interface: 2),
        ]
        let found = NeighbourLink.Router.all(
            on: interface, main: 1, probe: probe.map { IPAddress($0)! },
            gateways: [DefaultGateway(IPAddress(gateway)!, interface: 1)], own: own, virtual: [IPAddress("10.0.0.100")!]
        )
        return found.map { "\($0.address)" }
    }

    @Test func aProbeAddressReplacesOnlyTheGatewayOfItsOwnNetwork() {
        #expect(routers(probe: ["10.0.0.2", "10.8.0.1"]) == ["10.0.0.2"])
        #expect(routers(probe: ["10.8.0.1"]) == ["10.0.0.1"])
        #expect(routers(on: 2, probe: ["10.8.0.1"]) == ["10.8.0.1"])
    }

    @Test func theRouterOfAMissingInterfaceDoesNotReplaceTheGateway() {
        #expect(routers(probe: ["10.9.0.1"]) == ["10.0.0.1", "10.9.0.1"])
        #expect(routers(on: 2, probe: ["10.9.0.1"]).isEmpty)
    }

    @Test func aVirtualAddressIsNeverARouter() {
        #expect(routers(probe: ["10.0.0.100"]) == ["10.0.0.1"])
        #expect(routers(probe: [], gateway: "10.0.0.100").isEmpty)
    }
}
