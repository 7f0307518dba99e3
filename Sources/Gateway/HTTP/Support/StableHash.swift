import Posix

/// Hash functions that give the same result on every node and in every process and build, as consistent hashing
/// requires. Swift's `Hasher` is seeded randomly in each process.
public enum StableHash {
    public static func hash(_ ip: IPAddress) -> UInt64 { mix(ip.low ^ mix(ip.high ^ 0x6777_6e6f_6465_0001)) }

    public static func hash(_ address: SocketAddress) -> UInt64 { mix(hash(address.ip) ^ UInt64(address.port)) }

    /// Hashes a buffer, eight bytes at a time. Pass a secret `key` if the hash must be unpredictable.
    public static func hash(_ bytes: UnsafeRawBufferPointer, key: UInt64 = 0) -> UInt64 {
        var (hash, offset, last) = (UInt64(bytes.count) ^ key, 0, UInt64(0))
        while offset + 8 <= bytes.count {
            hash = mix(hash ^ bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            offset += 8
        }
        for byte in bytes[offset...] { last = last << 8 | UInt64(byte) }
        return mix(hash ^ last)
    }

    public static func hash(_ text: String) -> UInt64 {
        text.utf8.reduce(0x6777_6e6f_6465_0002) { mix($0 ^ UInt64($1)) }
    }
}
