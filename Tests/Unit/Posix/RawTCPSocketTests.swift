import Glibc
import Posix
import Testing

@Suite(.enabled(if: (try? RawTCPSocket(at: IPAddress(v4: 0))) != nil, "needs CAP_NET_RAW"))
struct RawTCPSocketTests {
    /// A socket at the unspecified address gets every segment, as any other does before it is bound.
    @Test(arguments: [("127.0.0.1", "0.0.0.0"), ("::1", "::")])
    func segmentsForOtherAddressesAreSkipped(loopback: String, unspecified: String) throws {
        let address = try #require(IPAddress(loopback))
        let unbound = try RawTCPSocket(at: #require(IPAddress(unspecified)))
        let bound = try RawTCPSocket(at: address)
        bound.send([UInt8](repeating: 0, count: 20), to: address)
        var buffer = [UInt8](repeating: 0, count: 64)
        repeat { try awaitInput(bound) } while bound.receive(&buffer) == nil
        try awaitInput(unbound)
        #expect(unbound.receive(&buffer) == nil)
    }

    private func awaitInput(_ socket: RawTCPSocket) throws {
        try #require(!Poll.wait(forInput: [socket.raw], until: .now() + .seconds(60))[0].isEmpty)
    }
}
