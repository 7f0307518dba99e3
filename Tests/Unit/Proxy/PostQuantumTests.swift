import COpenSSL
import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

private let libraryHasMLKEM = OpenSSL_version_num() >= 0x3050_0000

/// Every kind of TLS connection negotiates X25519MLKEM768.
@Suite(.enabled(if: libraryHasMLKEM, "needs OpenSSL 3.5 or newer")) struct PostQuantumTests {
    /// The start of a ServerHello's key_share extension: type 51, length 1124, group 0x11ec (RFC 8446, section 4.2.8).
    private static let serverShare: [UInt8] = [0x00, 0x33, 0x04, 0x64, 0x11, 0xec]

    /// The ClientHello no longer fits into one packet, so it also arrives in pieces.
    @Test(arguments: EngineHarness.engines, [100, 1 << 16])
    func listenersNegotiateMLKEM(engine: IOEngineKind, pieceSize: Int) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address]),
            options: DataPlaneOptions(limits: TestGateway.limits, engine: engine), pki: pki)
        let socket = try TestSocket(to: gateway.address)
        let client = try TLSTestPeer(pki.client("test"))
        var received: [UInt8] = []
        try client.handshake(
            send: { bytes in
                for start in stride(from: 0, to: bytes.count, by: pieceSize) {
                    try socket.sendRaw(Array(bytes[start...].prefix(pieceSize)))
                }
            },
            receive: {
                let byte = try socket.readBytes(count: 1)
                received += byte
                return byte
            })
        #expect(received.contains(Self.serverShare))
    }

    @Test func backendConnectionsNegotiateMLKEM() throws {
        let pki = try TestPKI()
        try expectPostQuantum(pki.client("test"), pki.server())
    }

    @Test func sharedSecretPeersNegotiateMLKEM() throws {
        let secret = PreSharedKey.random()
        try expectPostQuantum(TLSClientContext(secret), TLSServerContext(secret))
    }

    @Test func nodeConnectionsNegotiateMLKEM() throws {
        let pki = try TestPKI()
        let pair = pki.pair("server")
        let context = try ClusterTLSContext(
            NodeCertificateFiles(authority: pki.authorityFile, certificate: pair.certificate, key: pair.key))
        let client = try InMemoryTLSConnection(context, .client)
        let server = try InMemoryTLSConnection(context, .server)
        try client.startHandshake()
        try server.startHandshake()
        try Self.output(of: client).withUnsafeBytes { try server.receive($0) { _ in } }
        let received = Self.output(of: server)
        try received.withUnsafeBytes { try client.receive($0) { _ in } }
        #expect(client.state == .open)
        #expect(received.contains(Self.serverShare))
    }

    private func expectPostQuantum(_ client: TLSClientContext, _ server: TLSServerContext) throws {
        let session = try InMemoryTLSConnection(connectingTo: "127.0.0.1", as: client)
        try session.startHandshake()
        var sent: [UInt8] = []
        try TLSTestPeer(serving: server).handshake(
            send: { bytes in
                sent += bytes
                try bytes.withUnsafeBytes { try session.receive($0) { _ in } }
            }, receive: { Self.output(of: session) })
        #expect(sent.contains(Self.serverShare))
    }

    private static func output(of session: InMemoryTLSConnection) -> [UInt8] {
        var bytes: [UInt8] = []
        session.takeOutput { bytes += $0 }
        return bytes
    }
}
