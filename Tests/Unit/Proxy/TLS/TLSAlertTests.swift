import Model
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct TLSAlertTests {
    @Test func fatalAlertArrivesAlthoughInputIsUnread() throws {
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.engine = .epoll
        let gateway = try TestGateway(TestGateway.configuration([]), options: options, pki: try TestPKI(["test"]))
        let client = try TestSocket(to: gateway.address)
        let emptyClientHello: [UInt8] = [22, 3, 1, 0, 4, 1, 0, 0, 0]
        try client.sendRaw(emptyClientHello + [UInt8](repeating: 0, count: 60_000))
        #expect(try client.readBytes(count: 1) == [21])
    }
}
