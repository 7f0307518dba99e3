import Posix
import Testing
import VirtualIP

@Suite struct ForwardingMessageTests {
    private static let address = IPAddress("10.0.0.100")!
    private static let mac = EthernetAddress([2, 0, 0, 0, 0, 1])

    @Test(arguments: [
        ForwardingMessage.hello, .probeRequest(nonce: 7, targets: [address: mac, IPAddress("fd00::100")!: mac]),
        .probeSent(nonce: 7), .batchReply(8, isAccepted: true), .batchCommitted(8), .batchAborted(8), .batchAdopted(8),
        .upgrading,
    ])
    func messageSurvivesEncoding(message: ForwardingMessage) throws {
        let bytes = ConnectionMigrationMessage.forwarding(message).encoded()
        #expect(try ConnectionMigrationMessage(decoding: bytes) == .forwarding(message))
    }

    private static func report(of local: IPAddress) -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(raw: [5, 150, 4] as [UInt8])
        writer.write(address)
        writer.write(ConnectionReport.Role.owner.rawValue)
        writer.write(UInt64(1))
        writer.write(UInt32(0))
        let flow = TCPFlow(local: SocketAddress(ip: local, port: 443), peer: SocketAddress("192.0.2.7:5000")!)
        writer.write(list: [flow])
        writer.write(list: [TCPFlow]())
        writer.write(true)
        writer.write(mac)
        writer.write(UInt64(9))
        return writer.bytes
    }

    /// The kernel's set of an address has keys of that address's length.
    @Test func reportMayListOnlyConnectionsToItsAddress() throws {
        let valid = Self.report(of: Self.address)
        #expect(try ConnectionMigrationMessage(decoding: valid).encoded() == valid)
        #expect(throws: BinaryDecodingError.self) {
            try ConnectionMigrationMessage(decoding: Self.report(of: IPAddress("10.0.0.101")!))
        }
    }

    @Test func batchKeepsItsKeysOffPlaintextLanesAndDoesNotNest() throws {
        var reader = BinaryReader([UInt8](repeating: 0, count: 24))
        let chunk = try TunnelOfferChunk(from: &reader)
        #expect(ConnectionMigrationMessage.batch(.tunnelsWithKeys(chunk)).containsKeys)
        #expect(!ConnectionMigrationMessage.batch(.tunnels(chunk)).containsKeys)
        #expect(ConnectionMigrationMessage.batch(.tunnelsWithKeys(chunk)).series == chunk.move)
        #expect(throws: BinaryDecodingError.self) {
            try ConnectionMigrationMessage(
                decoding: ConnectionMigrationMessage.batch(.batch(.tunnels(chunk))).encoded())
        }
    }
}
