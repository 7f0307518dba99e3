import Model
import Proxy

@testable import GatewayTestKit

extension TestGateway {
    /// A gateway that accepts HTTP/2 and speaks it to `backend`.
    static func http2(
        _ backend: TestBackend, options: DataPlaneOptions = DataPlaneOptions(limits: TestGateway.limits),
        _ edit: (inout GatewayConfiguration) -> Void = { _ in }
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams[0].version = .http2
        edit(&configuration)
        return try TestGateway(configuration, options: options, acceptsHTTP2: true)
    }
}

extension HTTP2TestPeer {
    static let callFields = [("te", "trailers"), ("content-type", "application/grpc")]

    static func setting(_ identifier: UInt8, _ value: UInt32) -> [UInt8] { [0, identifier] + Frame.number(value) }

    /// Returns once the gateway has handled all frames that were sent before.
    func synchronize() throws {
        try send(Frame(.ping, [UInt8](repeating: 0, count: 8)))
        _ = try next { $0.kind == .ping && $0.flags == 1 }
    }
}
