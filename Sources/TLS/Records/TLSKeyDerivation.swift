import COpenSSL

/// Derives the keys of records from the secrets of a handshake. It keeps its HMAC contexts, because OpenSSL's key
/// derivation functions look their algorithms up for each call. The owner must call `free`.
struct TLSKeyDerivation {
    private let sha256 = gw_hmac_new("SHA256")
    private let sha384 = gw_hmac_new("SHA384")

    func free() {
        EVP_MAC_CTX_free(sha256)
        EVP_MAC_CTX_free(sha384)
    }

    /// Replaces the traffic secret and the keys by the next generation (RFC 8446, section 7.2).
    func update(_ direction: inout TLSRecordState.Direction, _ cipher: TLSRecordState.Cipher) -> Bool {
        direction.sequence = 0
        let isUpdated = withUnsafeMutableBytes(of: &direction.secret) { secret in
            expand(secret, label: "traffic upd", into: secret[..<cipher.hashSize], cipher)
        }
        return isUpdated && deriveKeys(&direction, cipher)
    }

    /// Derives the key and the IV from the traffic secret (RFC 8446, section 7.3).
    func deriveKeys(_ direction: inout TLSRecordState.Direction, _ cipher: TLSRecordState.Cipher) -> Bool {
        withUnsafeMutableBytes(of: &direction.secret) { secret in
            withUnsafeMutableBytes(of: &direction.key) {
                expand(secret, label: "key", into: $0[..<cipher.keySize], cipher)
            }
                && withUnsafeMutableBytes(of: &direction.iv) { expand(secret, label: "iv", into: $0[...], cipher) }
        }
    }

    /// Fills `block` with the key block of TLS 1.2 (RFC 5246, sections 5 and 6.3).
    func deriveKeyBlock(
        master: UnsafeRawBufferPointer, serverRandom: [UInt8], clientRandom: [UInt8], _ cipher: TLSRecordState.Cipher,
        into block: UnsafeMutableRawBufferPointer
    ) -> Bool {
        let seed = Array("key expansion".utf8) + serverRandom + clientRandom
        return withWipedBytes(count: cipher.hashSize + seed.count) { message in
            // The message is A(i), followed by the seed.
            let chain = message[..<cipher.hashSize]
            message[cipher.hashSize...].copyBytes(from: seed)
            return stride(from: 0, to: block.count, by: cipher.hashSize).allSatisfy { offset in
                let previous = UnsafeRawBufferPointer(rebasing: offset == 0 ? message[cipher.hashSize...] : chain)
                return hmac(master, previous, into: chain, cipher)
                    && hmac(master, .init(message), into: block[offset...].prefix(cipher.hashSize), cipher)
            }
        }
    }

    /// This is HKDF-Expand-Label with an empty context, for output that is no longer than the hash.
    private func expand(
        _ secret: UnsafeMutableRawBufferPointer, label: String, into output: Slice<UnsafeMutableRawBufferPointer>,
        _ cipher: TLSRecordState.Cipher
    ) -> Bool {
        var message: [UInt8] = [0, UInt8(output.count), UInt8(6 + label.utf8.count)]
        message += "tls13 ".utf8
        message += label.utf8
        message += [0, 1]
        return message.withUnsafeBytes { hmac(.init(rebasing: secret[..<cipher.hashSize]), $0, into: output, cipher) }
    }

    /// Writes as much of the digest as fits into `output`, which may overlap the key or the message.
    private func hmac(
        _ key: UnsafeRawBufferPointer, _ message: UnsafeRawBufferPointer,
        into output: Slice<UnsafeMutableRawBufferPointer>, _ cipher: TLSRecordState.Cipher
    ) -> Bool {
        gw_hmac(
            cipher.hashSize == 48 ? sha384 : sha256, key.baseAddress, key.count, message.baseAddress, message.count,
            UnsafeMutableRawBufferPointer(rebasing: output).baseAddress, output.count) == 1
    }
}

extension TLSRecordState {
    package mutating func deriveKeysFromSecrets(using crypto: TLSRecordCrypto) -> Bool {
        crypto.derivation.deriveKeys(&read, cipher) && crypto.derivation.deriveKeys(&write, cipher)
    }
}

/// Calls `body` with temporary memory that is erased afterwards.
func withWipedBytes<Result>(count: Int, _ body: (UnsafeMutableRawBufferPointer) -> Result) -> Result {
    withUnsafeTemporaryAllocation(byteCount: count, alignment: 1) { bytes in
        defer { OPENSSL_cleanse(bytes.baseAddress, bytes.count) }
        return body(bytes)
    }
}
