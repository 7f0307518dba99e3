import HTTP
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct GRPCCallTests {
    private func call(_ fields: String) throws -> GRPCRequestInfo? {
        let message = Message("POST /a.B/C HTTP/1.1\r\nHost: test\r\n\(fields)\r\n")
        let head = try message.requestHead()
        return GRPCRequestInfo(head, of: UnsafeRawBufferPointer(message.bytes), message.fields)
    }

    private static let types: [(String, Bool)] = [
        ("application/grpc", true), ("application/grpc+proto", true), ("Application/gRPC;a=b", true),
        ("application/grpc ; a=b", true), ("application/grpc-web", false), ("application/grpc-web+proto", false),
        ("application/grpcs", false), ("application/json", false), ("", false),
    ]

    @Test(arguments: types)
    func detectsCallByContentType(type: String, isCall: Bool) throws {
        #expect(try (call("TE: trailers\r\nContent-Type: \(type)\r\n") != nil) == isCall)
    }

    @Test func callRequiresTETrailers() throws {
        #expect(try call("Content-Type: application/grpc\r\n") == nil)
    }

    private static let timeouts: [(String, Nanoseconds?)] = [
        ("1H", .seconds(3600)), ("2M", .seconds(120)), ("3S", .seconds(3)), ("100m", .milliseconds(100)),
        ("5u", Nanoseconds(5000)), ("99999999n", Nanoseconds(99_999_999)), ("0S", .zero),
        ("99999999H", .seconds(365 * 86_400)), ("99999999S", .seconds(365 * 86_400)),
        ("1", nil), ("S", nil), ("-1S", nil), ("1s", nil), ("123456789S", nil), ("1 S", nil), ("", nil),
    ]

    @Test(arguments: timeouts)
    func parsesTimeoutWithUnit(text: String, timeout: Nanoseconds?) throws {
        let call = try call("TE: trailers\r\nContent-Type: application/grpc\r\ngrpc-timeout: \(text)\r\n")
        #expect(call?.timeout == timeout && call != nil)
    }
}
