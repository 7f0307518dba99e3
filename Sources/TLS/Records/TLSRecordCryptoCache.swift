import COpenSSL
import Glibc

/// The cipher contexts of one thread.
///
/// The two contexts of a connection take 2.3 KB, and setting a key costs almost as much as sealing a small record. So
/// connections share a fixed number of contexts, each of which keeps the key that it has used last.
public struct TLSRecordCryptoCache: ~Copyable {
    private let capacity: Int
    private let entries: UnsafeMutablePointer<TLSRecordCrypto.Entry>
    private let derivation = TLSKeyDerivation()

    /// `capacity` is the number of connections that do not share contexts. It must be a power of two.
    public init(capacity: Int) {
        precondition(capacity.nonzeroBitCount == 1)
        self.capacity = capacity
        // Zeroed entries are empty, and take no physical memory.
        let count = capacity * TLSRecordCrypto.entryCount
        entries = calloc(count, MemoryLayout<TLSRecordCrypto.Entry>.stride)!
            .bindMemory(to: TLSRecordCrypto.Entry.self, capacity: count)
    }

    deinit {
        for index in 0..<capacity { self[index].wipe() }
        free(entries)
        derivation.free()
    }

    @inline(__always)
    public subscript(connection: Int) -> TLSRecordCrypto {
        TLSRecordCrypto(
            entries: entries + (connection & (capacity - 1)) * TLSRecordCrypto.entryCount, derivation: derivation)
    }
}

/// The part of a `TLSRecordCryptoCache` that one connection uses. It is valid as long as the cache.
public struct TLSRecordCrypto {
    enum Operation: Int32 {
        case opening = 0
        case sealing = 1
    }

    struct Entry {
        var context: OpaquePointer?
        var key: InlineArray<32, UInt8>
    }

    /// Each of the three ciphers has its own pair, because OpenSSL allocates when the cipher of a context changes.
    static var entryCount: Int { 3 * 2 }

    let entries: UnsafeMutablePointer<Entry>
    let derivation: TLSKeyDerivation

    /// Returns nil if OpenSSL runs out of memory.
    @inline(__always)
    func context(_ operation: Operation, _ cipher: TLSRecordState.Cipher, key: inout InlineArray<32, UInt8>)
        -> AEADContext?
    {
        let entry = entries + (2 * Int(cipher.rawValue) + Int(operation.rawValue))
        // The time that this takes must not depend on how much the keys of two connections have in common.
        var difference: UInt8 = 0
        for index in key.indices { difference |= key[index] ^ entry.pointee.key[index] }
        if difference == 0, let context = entry.pointee.context { return AEADContext(raw: context) }
        return setKey(&key, of: entry, operation, cipher)
    }

    private func setKey(
        _ key: inout InlineArray<32, UInt8>, of entry: UnsafeMutablePointer<Entry>, _ operation: Operation,
        _ cipher: TLSRecordState.Cipher
    ) -> AEADContext? {
        let algorithm = entry.pointee.context == nil ? Self.algorithms[Int(cipher.rawValue)] : nil
        guard let context = entry.pointee.context ?? EVP_CIPHER_CTX_new() else { return nil }
        entry.pointee.context = context
        entry.pointee.key = key
        let result = withUnsafeBytes(of: &key) {
            EVP_CipherInit_ex2(
                context, algorithm, $0.baseAddress!.assumingMemoryBound(to: UInt8.self), nil, operation.rawValue, nil)
        }
        if result == 1 { return AEADContext(raw: context) }
        wipe()
        return nil
    }

    /// Erases the keys in the contexts. Another connection that shares them sets its keys again.
    public func wipe() {
        for index in 0..<Self.entryCount where entries[index].context != nil {
            EVP_CIPHER_CTX_free(entries[index].context)
            OPENSSL_cleanse(entries + index, MemoryLayout<Entry>.size)
        }
    }

    /// The ciphers are fetched once, because a fetch takes a lock that all threads share.
    private nonisolated(unsafe) static let algorithms = TLSRecordState.Cipher.allCases.map {
        EVP_CIPHER_fetch(nil, OBJ_nid2sn($0.nid), nil)
    }
}

extension TLSRecordState.Cipher {
    var nid: Int32 {
        switch self {
        case .aes128GCM: NID_aes_128_gcm
        case .aes256GCM: NID_aes_256_gcm
        case .chaCha20Poly1305: NID_chacha20_poly1305
        }
    }

    var keySize: Int { self == .aes128GCM ? 16 : 32 }

    /// Every cipher suite with AES-256-GCM uses SHA-384, and the others use SHA-256.
    var hashSize: Int { self == .aes256GCM ? 48 : 32 }
}
