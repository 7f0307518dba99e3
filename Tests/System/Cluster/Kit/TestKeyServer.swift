import CLinux
import Glibc
import HTTP
import Ports
import Posix
import Synchronization
import TLS

/// A JWT issuer that serves its JWKS on its own port.
final class TestKeyServer: Sendable {
    /// A signing key. It is safe to share between threads, because signing does not mutate it.
    private struct Key: @unchecked Sendable {
        let id: String
        let key: PrivateKey

        var jwk: String {
            let point = key.publicPoint
            let (x, y) = (Base64.url.encode(Array(point[..<32])), Base64.url.encode(Array(point[32...])))
            return "{\"kty\": \"EC\", \"crv\": \"P-256\", \"kid\": \"\(id)\", \"x\": \"\(x)\", \"y\": \"\(y)\"}"
        }
    }

    private struct State {
        var keys: [Key] = []
        var keyCount = 0
        var requestTimes: [Instant] = []
    }

    private let acceptor: Acceptor
    private let state = Lock(State())

    init() throws {
        acceptor = try Acceptor()
        try rotate()
        try acceptor.serve { [self] connection in
            respond(connection)
            close(connection)
        }
    }

    var address: SocketAddress { acceptor.address }

    /// The times at which the JWKS was requested.
    var requestTimes: [Instant] { state.withLock { $0.requestTimes } }

    /// Switches to a new signing key. The previous key stays valid.
    func rotate() throws {
        try state.withLock { state in
            state.keyCount += 1
            state.keys = try state.keys.suffix(1) + [Key(id: "key-\(state.keyCount)", key: .generate())]
        }
    }

    /// Returns a token signed with the newest key.
    func token() throws -> String {
        try state.withLock { state in try Self.token(state.keys.last!.id, state.keys.last!.key) }
    }

    /// Returns a token with a key ID that the issuer does not have.
    static func forgedToken() throws -> String {
        try token("forged-\(UInt32.random(in: 0 ... .max))", PrivateKey.generate())
    }

    private static func token(_ id: String, _ key: PrivateKey) throws -> String {
        let expiry = WallTime.now().millisecondsSince1970 / 1000 + 1000
        let parts = ["{\"alg\": \"ES256\", \"kid\": \"\(id)\"}", "{\"sub\": \"anna\", \"exp\": \(expiry)}"]
        let signed = parts.map { Base64.url.encode(Array($0.utf8)) }.joined(separator: ".")
        return "\(signed).\(Base64.url.encode(try key.signature(of: Array(signed.utf8))))"
    }

    /// Refuses connections from now on.
    func stop() { acceptor.stop() }

    private func respond(_ connection: Int32) {
        var bytes = [UInt8](repeating: 0, count: 16_384)
        guard recv(connection, &bytes, bytes.count, 0) > 0 else { return }
        let keys = state.withLock { state in
            state.requestTimes.append(.now())
            return state.keys.map(\.jwk).joined(separator: ", ")
        }
        let body = "{\"keys\": [\(keys)]}"
        var text = "HTTP/1.1 200 OK\r\nContent-Length: \(body.utf8.count)\r\nConnection: close\r\n\r\n\(body)"
        _ = text.withUTF8 { send(connection, $0.baseAddress!, $0.count, Int32(MSG_NOSIGNAL)) }
    }
}
