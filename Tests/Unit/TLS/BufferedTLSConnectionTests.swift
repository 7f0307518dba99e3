import TLS
import Testing

/// Tests both ends of a TLS connection in memory. The test moves the bytes between them.
@Suite
struct BufferedTLSConnectionTests {
    /// One end of a TLS connection, with the plaintext that it received and the error that ended it.
    private final class TLSPeer {
        let session: InMemoryTLSConnection
        var received: [UInt8] = []
        var failure: TLSError?

        init(_ context: ClusterTLSContext, _ role: InMemoryTLSConnection.Role) throws {
            session = try InMemoryTLSConnection(context, role)
            try session.startHandshake()
        }

        func takeOutput() -> [UInt8] {
            var bytes: [UInt8] = []
            session.takeOutput { bytes.append(contentsOf: $0) }
            return bytes
        }

        func receive(_ bytes: [UInt8], chunkSize count: Int) {
            var start = 0
            while start < bytes.count, failure == nil {
                let chunk = bytes[start..<min(start + count, bytes.count)]
                do {
                    try Array(chunk).withUnsafeBytes { try session.receive($0) { received.append(contentsOf: $0) } }
                } catch { failure = error as? TLSError }
                start += count
            }
        }
    }

    /// Moves bytes in both directions until neither end has output. Returns all bytes that crossed the wire.
    @discardableResult
    private func exchange(_ client: TLSPeer, _ server: TLSPeer, chunkSize count: Int = 1 << 20) -> [UInt8] {
        var wire: [UInt8] = []
        while true {
            let toServer = client.takeOutput()
            server.receive(toServer, chunkSize: count)
            let toClient = server.takeOutput()
            client.receive(toClient, chunkSize: count)
            wire += toServer + toClient
            if toServer.isEmpty && toClient.isEmpty { return wire }
        }
    }

    @Test(arguments: [1, 7, 1 << 20])
    func authenticatesBothPeersAndEncryptsData(chunkSize count: Int) throws {
        let authority = try TestCA()
        let client = try TLSPeer(authority.context(of: 1), .client)
        let server = try TLSPeer(authority.context(of: 2), .server)
        exchange(client, server, chunkSize: count)
        #expect(client.session.state == .open && server.session.state == .open)
        #expect(client.session.peerURIs == [CertificateNodeName(cluster: "shop", node: 2).uri])
        #expect(server.session.peerURIs == [CertificateNodeName(cluster: "shop", node: 1).uri])

        let secret = Array("the quick brown fox".utf8)
        let large = (0..<100_000).map { UInt8(truncatingIfNeeded: $0 &* 7) }
        try client.session.send(secret)
        try server.session.send(large)
        let wire = exchange(client, server, chunkSize: count)
        #expect(server.received == secret && client.received == large)
        #expect(!wire.contains(secret))
        #expect(
            wire.count <= InMemoryTLSConnection.maxCiphertextBytes(for: secret.count)
                + InMemoryTLSConnection.maxCiphertextBytes(for: large.count))
    }

    @Test func serverRejectsACertificateFromAnotherCA() throws {
        let authority = try TestCA()
        let rogue = try TestCA()
        let client = try TLSPeer(rogue.context(of: 1, trusting: authority), .client)
        let server = try TLSPeer(authority.context(of: 2), .server)
        exchange(client, server)
        #expect(server.failure?.description.hasPrefix("its certificate is refused: ") == true)
        #expect(client.failure == TLSError("it refuses this node's certificate: unknown CA"))
        #expect(server.received.isEmpty)
    }

    @Test func clientRejectsACertificateFromAnotherCA() throws {
        let authority = try TestCA()
        let rogue = try TestCA()
        let client = try TLSPeer(authority.context(of: 1), .client)
        let server = try TLSPeer(rogue.context(of: 2, trusting: authority), .server)
        exchange(client, server)
        #expect(client.failure?.description.hasPrefix("its certificate is refused: ") == true)
        #expect(server.session.state == .handshake)
    }

    @Test func anExpiredCertificateIsRefused() throws {
        let authority = try TestCA()
        let client = try TLSPeer(authority.context(of: 1, days: -1), .client)
        let server = try TLSPeer(authority.context(of: 2), .server)
        exchange(client, server)
        #expect(server.failure == TLSError("its certificate is refused: certificate has expired"))
    }

    @Test(arguments: ["GET / HTTP/1.1\r\nHost: x\r\n\r\n", "\u{0}\u{0}\u{0}\u{20}abcdefgh plain frames of a node"])
    func detectsPlaintextInput(text: String) throws {
        let server = try TLSPeer(try TestCA().context(of: 2), .server)
        server.receive(Array(text.utf8), chunkSize: 1 << 20)
        #expect(server.failure == .notTLS)
    }

    @Test(arguments: [5, 60, 200, 600])
    func flippedBitFailsTheHandshake(at offset: Int) throws {
        let authority = try TestCA()
        let client = try TLSPeer(authority.context(of: 1), .client)
        let server = try TLSPeer(authority.context(of: 2), .server)
        server.receive(client.takeOutput(), chunkSize: 1 << 20)
        var serverFlight = server.takeOutput()
        try #require(serverFlight.count > offset)
        serverFlight[offset] ^= 1
        client.receive(serverFlight, chunkSize: 1 << 20)
        exchange(client, server)
        #expect(client.session.state != .open || server.session.state != .open)
        #expect(client.failure != nil || server.failure != nil)
    }
}

/// A certificate authority that issues node certificates and builds TLS contexts from them.
struct TestCA {
    let authority: CertificateAuthority

    init() throws { authority = try CertificateAuthority.generate(name: "test", days: 10).authority }

    func context(of node: UInt64, days: Int = 5, trusting other: TestCA? = nil) throws -> ClusterTLSContext {
        let (certificate, key) = try authority.issue(
            for: CertificateNodeName(cluster: "shop", node: node),
            hosts: ["gw1.example.org", "192.0.2.1", "2001:db8::1"],
            days: days)
        return try ClusterTLSContext(
            chain: [certificate], key: key, authorities: [(other ?? self).authority.certificate])
    }
}

extension Array where Element == UInt8 {
    fileprivate func contains(_ subsequence: [UInt8]) -> Bool {
        count >= subsequence.count
            && (0...count - subsequence.count).contains { self[$0..<$0 + subsequence.count].elementsEqual(subsequence) }
    }
}
