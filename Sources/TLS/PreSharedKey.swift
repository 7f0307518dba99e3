import COpenSSL

/// A random TLS pre-shared key with which both endpoints authenticate instead of with certificates.
public struct PreSharedKey: Equatable, Sendable {
    public static let byteCount = Int(GW_PSK_BYTES)

    public let bytes: [UInt8]

    public init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    public static func random() -> PreSharedKey {
        var generator = SystemRandomNumberGenerator()
        return PreSharedKey(bytes: (0..<byteCount).map { _ in UInt8.random(in: 0...255, using: &generator) })!
    }
}

/// The copy of a pre-shared key that an `SSL_CTX` points to. It must outlive the context.
struct InstalledPreSharedKey: ~Copyable {
    private let memory: UnsafeMutableRawPointer

    init(_ secret: PreSharedKey, in context: OpaquePointer) throws(TLSError) {
        memory = .allocate(byteCount: PreSharedKey.byteCount, alignment: 1)
        UnsafeMutableRawBufferPointer(start: memory, count: PreSharedKey.byteCount).copyBytes(from: secret.bytes)
        guard gw_set_psk(context, memory) == 1 else { throw .fromErrorQueue("cannot use a shared secret") }
    }

    deinit { memory.deallocate() }
}
