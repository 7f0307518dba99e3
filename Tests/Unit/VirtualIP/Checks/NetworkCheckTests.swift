import Glibc
import Posix
import Testing
import VirtualIP

@Suite struct NetworkCheckTests {
    @Test(
        arguments: [
            ("10.0.0.9", nil), ("10.0.0.5", nil), ("10.0.0.8", nil), ("10.0.1.9", .outsideLocalNetworks),
            ("10.0.0.7", .addedExternally(interface: 2)),
        ] as [(String, VirtualIPPlacementProblem?)])
    func placement(address: String, expected: VirtualIPPlacementProblem?) {
        let present = [
            InterfaceAddress(IPAddress("10.0.0.5")!, prefixLength: 24, interface: 2),
            InterfaceAddress(IPAddress("10.0.0.7")!, prefixLength: 32, interface: 2),
            InterfaceAddress(IPAddress("10.0.0.8")!, prefixLength: 32, interface: 2, secondsLeft: 3),
        ]
        #expect(VirtualIPPlacementProblem(of: IPAddress(address)!, among: present) == expected)
        let routed: VirtualIPPlacementProblem? =
            switch expected {
            case nil: address == "10.0.0.5" ? nil : .insideLocalNetwork
            case .outsideLocalNetworks: nil
            case .insideLocalNetwork, .addedExternally: expected
            }
        #expect(VirtualIPPlacementProblem(of: IPAddress(address)!, among: present, isRouted: true) == routed)
    }

    @Test func aProbeTellsAnOpenPortFromAClosedOne() throws {
        let listener = try Socket.listen(on: SocketAddress("127.0.0.101:0")!)
        let open = try #require(Socket.localAddress(of: listener.raw))
        // Port 0 can never be open.
        let closed = SocketAddress(ip: open.ip, port: 0)
        #expect(TCPPortProbe.failures(of: [open, closed], within: .seconds(60)) == [closed: ECONNREFUSED])
        _ = consume listener
    }
}
