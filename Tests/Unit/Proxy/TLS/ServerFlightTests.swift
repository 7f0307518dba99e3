import COpenSSL
import TLS
import Testing

@testable import GatewayTestKit

/// The cipher and the certificates with which a listener answers a ClientHello.
@Suite struct ServerFlightTests {
    @Test(arguments: [
        ("TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256"),
        ("TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256"),
        ("TLS_AES_256_GCM_SHA384", "TLS_AES_256_GCM_SHA384"),
    ])
    func prefersAES128UnlessClientPrefersChaCha(offered: String, expected: String) throws {
        #expect(try answer(of: TestPKI().server(), to: offered).cipher == expected)
    }

    @Test func completesLoneCertificateOnlyFromClientCAs() throws {
        let pki = try TestPKI()
        #expect(try answer(of: pki.server()).certificates == 1)
        let server = try pki.server { $0.clientCertificates = .init(authority: pki.authorityFile, mode: .optional) }
        #expect(try answer(of: server).certificates == 2)
    }

    private func answer(of server: TLSServerContext, to suites: String = "TLS_AES_128_GCM_SHA256") throws -> (
        cipher: String, certificates: Int32
    ) {
        let context = SSL_CTX_new(TLS_client_method())
        defer { SSL_CTX_free(context) }
        try #require(SSL_CTX_set_ciphersuites(context, suites) == 1 && gw_set_groups(context, "X25519") == 1)
        let (client, input, output) = (SSL_new(context), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()))
        defer { SSL_free(client) }
        SSL_set_bio(client, input, output)
        try TLSTestPeer(serving: server).handshake(
            send: { BIO_write(input, $0, Int32($0.count)) },
            receive: {
                SSL_connect(client)
                var bytes = [UInt8](repeating: 0, count: 4096)
                let count = BIO_read(output, &bytes, 4096)
                return Array(bytes.prefix(Int(max(count, 0))))
            })
        return (
            String(cString: SSL_CIPHER_get_name(SSL_get_current_cipher(client))),
            OPENSSL_sk_num(SSL_get_peer_cert_chain(client))
        )
    }
}
