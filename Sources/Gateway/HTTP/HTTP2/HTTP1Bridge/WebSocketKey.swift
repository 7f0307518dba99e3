import COpenSSL

/// A Sec-WebSocket-Key, with which a backend proves that it understood a WebSocket handshake (RFC 6455 section 4.1).
/// HTTP/2 clients send none (RFC 8441 section 5), so the gateway generates one.
public struct WebSocketKey: Sendable {
    /// The 16-byte nonce in Base64.
    private let text: InlineArray<24, UInt8>

    public init(_ high: UInt64, _ low: UInt64) {
        let bytes = withUnsafeBytes(of: (high.bigEndian, low.bigEndian)) { Array($0) }
        let encoded = Array(Base64.standard.encode(bytes).utf8)
        text = InlineArray { encoded[$0] }
    }

    /// Adopts the key that a client sent. Returns nil if it has the wrong length.
    init?(_ value: UnsafeRawBufferPointer) {
        guard value.count == 24 else { return nil }
        text = InlineArray { value[$0] }
    }

    public func withBytes(_ body: (UnsafeRawBufferPointer) -> Void) {
        withUnsafeBytes(of: text) { body($0) }
    }

    /// Returns whether the backend's Sec-WebSocket-Accept value matches this key (RFC 6455 section 4.2.2).
    public func isAccepted(by acceptValue: UnsafeRawBufferPointer) -> Bool {
        self.acceptValue.utf8.elementsEqual(acceptValue)
    }

    public var acceptValue: String {
        var bytes = text.indices.map { text[$0] }
        bytes += "258EAFA5-E914-47DA-95CA-C5AB0DC85B11".utf8
        var digest = [UInt8](repeating: 0, count: Int(SHA_DIGEST_LENGTH))
        SHA1(bytes, bytes.count, &digest)
        return Base64.standard.encode(digest)
    }
}
