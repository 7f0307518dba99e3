import CLinux
import COpenSSL
import Glibc
import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

/// Sends malformed bytes to a TLS listener. Each connection must be closed and counted once, nothing may leak, and the
/// next client must be served.
@Suite struct HostileHandshakeTests {
    private func gateway(_ pki: TestPKI, _ engine: IOEngineKind, _ backend: TestBackend) throws -> TestGateway {
        var options = DataPlaneOptions(limits: TestGateway.limits)
        options.engine = engine
        return try TestGateway(
            TestGateway.configuration([backend.address]), options: options, pki: pki)
    }

    /// Returns the first flight of a TLS client.
    private func clientHello(_ pki: TestPKI) throws -> [UInt8] {
        var bytes: [UInt8] = []
        let tls = try TLSTestPeer(pki.client("test"))
        try? tls.handshake(send: { bytes += $0 }, receive: { [] })
        return bytes
    }

    @Test(arguments: EngineHarness.engines, [UInt64(1), 2, 3])
    func corruptClientHellosAreClosedAndCounted(engine: IOEngineKind, seed: UInt64) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, engine, backend)
        let clientHello = try clientHello(pki)
        #expect(clientHello.count > 100)
        var random = RandomSource(seed: seed)
        let attempts = 60
        for _ in 0..<attempts {
            let socket = try TestSocket(to: gateway.address)
            try? socket.sendRaw(Self.corrupt(clientHello, &random))
            socket.shutdownWriteWithoutCloseNotify()
            _ = try? socket.readToEnd()
        }
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 }, "seed \(seed)")
        let statistics = gateway.pool.statistics
        #expect(statistics.failedHandshakes.values.reduce(0, +) == UInt64(attempts), "\(statistics.failedHandshakes)")
        #expect(statistics.handshakes + statistics.resumedHandshakes == 0)
        #expect(statistics.requests == 0)
        #expect(try gateway.connect().get().text == "one")
    }

    /// Applies one to three random mutations. The result is never empty.
    private static func corrupt(_ clientHello: [UInt8], _ random: inout RandomSource) -> [UInt8] {
        var bytes = clientHello
        for _ in 0...random.below(3) {
            let position = Int(random.below(UInt32(bytes.count)))
            switch random.below(6) {
            case 0: bytes[position] ^= 1 << UInt8(random.below(8))
            case 1: bytes.removeSubrange(max(1, position)...)
            case 2: bytes.insert(contentsOf: bytes[position...].prefix(40), at: position)
            case 3: bytes = Array("GET / HTTP/1.1\r\nHost: test\r\n\r\n".utf8)
            // The record exceeds the maximum length (RFC 8446, section 5.1).
            case 4: bytes = [22, 3, 1, 0xff, 0xff] + [UInt8](repeating: UInt8(random.below(256)), count: 20_000)
            case _: bytes.append(contentsOf: (0..<random.below(300)).map { _ in UInt8(random.below(256)) })
            }
        }
        return bytes
    }

    /// After the handshake, a record that cannot be decrypted closes the connection, and its content is not served.
    @Test(arguments: EngineHarness.engines, [UInt64(1), 2, 3])
    func corruptRecordClosesTheConnection(engine: IOEngineKind, seed: UInt64) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, engine, backend)
        var random = RandomSource(seed: seed)
        for _ in 0..<20 {
            let socket = try TestSocket(to: gateway.address)
            let tls = try TLSTestPeer(pki.client())
            try socket.startTLS(tls)
            #expect(try socket.get().text == "one")
            var record = try tls.encrypt(Array("GET /damaged HTTP/1.1\r\nHost: test\r\n\r\n".utf8))
            // Flip a bit after the five-byte header, so that the record's framing stays valid.
            record[5 + Int(random.below(UInt32(record.count - 5)))] ^= 1 << UInt8(random.below(8))
            try socket.sendRaw(record)
            #expect((try? socket.readMessage()) == nil)
        }
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 }, "seed \(seed)")
        #expect(gateway.pool.statistics.handshakes + gateway.pool.statistics.resumedHandshakes == 20)
        #expect(backend.requests.allSatisfy { $0.startLine.hasPrefix("GET / ") })
    }

    /// A TLS 1.2 client may not renegotiate, because of CVE-2009-3555 and the CPU cost.
    @Test(arguments: EngineHarness.engines)
    func renegotiationIsRefused(engine: IOEngineKind) throws {
        let pki = try TestPKI()
        let backend = try TestBackend(named: "one")
        let gateway = try gateway(pki, engine, backend)
        let context = try #require(SSL_CTX_new(TLS_client_method()))
        defer { SSL_CTX_free(context) }
        SSL_CTX_set_options(context, UInt64(1) << 29)  // SSL_OP_NO_TLSv1_3
        let descriptor = socket(gateway.address.family, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        try #require(gateway.address.withSockaddr { connect(descriptor, $0, $1) } == 0)
        var limit = timeval(tv_sec: 10, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        let ssl = try #require(SSL_new(context))
        defer { SSL_free(ssl) }
        SSL_set_fd(ssl, descriptor)
        try #require(SSL_connect(ssl) == 1)
        #expect(SSL_version(ssl) == TLS1_2_VERSION)
        #expect(SSL_renegotiate(ssl) == 1)
        // The client sends a new ClientHello, and the server responds with an alert.
        var byte: UInt8 = 0
        _ = SSL_do_handshake(ssl)
        #expect(SSL_read(ssl, &byte, 1) <= 0)
        #expect(gateway.pool.statistics.handshakes == 1)
        #expect(try gateway.connect().get().text == "one")
        shutdown(descriptor, Int32(SHUT_RDWR))
        #expect(gateway.wait { gateway.pool.statistics.clientConnections <= 1 })
        #expect(backend.requests.count == 1)
    }
}
