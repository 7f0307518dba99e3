import COpenSSL

/// A random TLS pre-shared key with which both endpoints authenticate instead of with certificates.
package struct SharedSecret: Equatable, Sendable {
    package static let byteCount = Int(GW_SECRET_BYTES)

    package let bytes: [UInt8]

    package init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    package static func random() -> SharedSecret {
        var source = SystemRandomNumberGenerator()
        return SharedSecret(bytes: (0..<byteCount).map { _ in UInt8.random(in: 0...255, using: &source) })!
    }
}

/// The copy of a pre-shared key that an `SSL_CTX` points to. It must outlive the context.
struct InstalledSecret: ~Copyable {
    private let memory: UnsafeMutableRawPointer

    init(_ secret: SharedSecret, in context: OpaquePointer) throws(TLSFailure) {
        memory = .allocate(byteCount: SharedSecret.byteCount, alignment: 1)
        UnsafeMutableRawBufferPointer(start: memory, count: SharedSecret.byteCount).copyBytes(from: secret.bytes)
        guard gw_share_secret(context, memory) == 1 else { throw .noted("cannot use a shared secret") }
    }

    deinit { memory.deallocate() }
}
