import COpenSSL

/// An `EVP_CIPHER_CTX` whose cipher, key and direction are set.
struct AEADContext {
    let raw: OpaquePointer

    /// Up to this size, a copy of the plaintext costs less than a second call of the cipher.
    private static var maxCopiedBytes: Int { 2048 }

    /// Writes the ciphertext of `plaintext` and `lastByte`, and then the tag.
    func seal(
        _ plaintext: UnsafeRawBufferPointer, followedBy lastByte: UInt8?, _ parameters: AEADParameters,
        into output: UnsafeMutableRawPointer
    ) -> Bool {
        guard let source = plaintext.baseAddress, begin(parameters) else { return false }
        let end = output + plaintext.count
        guard let lastByte else { return update(source, plaintext.count, into: output) && finish(tag: end) }
        end.storeBytes(of: lastByte, as: UInt8.self)
        if plaintext.count > Self.maxCopiedBytes {
            return update(source, plaintext.count, into: output) && update(end, 1, into: end) && finish(tag: end + 1)
        }
        output.copyMemory(from: source, byteCount: plaintext.count)
        return update(output, plaintext.count + 1, into: output) && finish(tag: end + 1)
    }

    /// Decrypts `count` bytes, which the tag follows. Returns false if they are not authentic.
    func open(
        _ ciphertext: UnsafeRawPointer, count: Int, _ parameters: AEADParameters, into output: UnsafeMutableRawPointer
    ) -> Bool {
        begin(parameters) && update(ciphertext, count, into: output) && gw_aead_verify(raw, ciphertext + count) == 1
    }

    private func begin(_ parameters: AEADParameters) -> Bool {
        withUnsafeBytes(of: parameters.nonce) { gw_aead_set_nonce(raw, $0.baseAddress) == 1 }
            && withUnsafeBytes(of: parameters.additionalData) {
                update($0.baseAddress!, parameters.additionalDataCount, into: nil)
            }
    }

    private func update(_ input: UnsafeRawPointer, _ count: Int, into output: UnsafeMutableRawPointer?) -> Bool {
        gw_aead_update(raw, output, input, Int32(count)) == 1
    }

    private func finish(tag: UnsafeMutableRawPointer) -> Bool { gw_aead_finish(raw, tag) == 1 }
}
