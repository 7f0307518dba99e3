import COpenSSL
import Glibc

/// Watches a server's handshake for what a `TLSRecordState` needs to continue the connection, because libssl has no
/// call that returns it. The owner must call `free`.
public struct TLSKeyCapture: BitwiseCopyable {
    private struct Observations {
        /// These hold the traffic secrets of TLS 1.3, and count the records since the last change of keys.
        var read = TLSRecordState.Direction(), write = TLSRecordState.Direction()
        var readSecretSize = 0, writeSecretSize = 0
        /// The explicit nonce of the server's Finished in TLS 1.2, which libssl chooses at random.
        var finishedNonce: UInt64?
    }

    private let observations: UnsafeMutablePointer<Observations>
    private let ssl: OpaquePointer

    /// Every context that a connection may switch to must report the secrets.
    static func install(in context: OpaquePointer) { SSL_CTX_set_keylog_callback(context, onSecret) }

    /// Call this before the handshake starts. Returns nil if OpenSSL runs out of memory.
    public init?(watching connection: SSLHandle) {
        ssl = connection.ssl
        observations = .allocate(capacity: 1)
        observations.initialize(to: Observations())
        guard SSL_set_ex_data(ssl, 0, observations) == 1 else {
            observations.deallocate()
            return nil
        }
        SSL_set_msg_callback(ssl, Self.onMessage)
    }

    /// Stops watching and erases the secrets. Call this before the connection is freed.
    public func free() {
        SSL_set_msg_callback(ssl, nil)
        SSL_set_ex_data(ssl, 0, nil)
        OPENSSL_cleanse(observations, MemoryLayout<Observations>.size)
        observations.deallocate()
    }

    /// Call this with the output of each step of the handshake.
    public func observe(output: UnsafeRawBufferPointer) {
        // A Finished under GCM has a nonce of 8 bytes, a message of 16 and a tag.
        let record = output.suffix(TLSRecordState.headerSize + 40)
        guard observations.pointee.write.sequence == 1, record.count == TLSRecordState.headerSize + 40,
            record.starts(with: [22, 3, 3, 0, 40])
        else { return }
        observations.pointee.finishedNonce = record.loadUnaligned(
            fromByteOffset: TLSRecordState.headerSize, as: UInt64.self)
    }

    /// Fills `state` after the handshake, from when on libssl must not write on the connection. Returns false if
    /// anything is unknown or libssl holds input, in which case libssl has to continue the connection.
    public func takeOver(into state: inout TLSRecordState, using crypto: TLSRecordCrypto) -> Bool {
        let nid = SSL_CIPHER_get_cipher_nid(SSL_get_current_cipher(ssl))
        guard SSL_has_pending(ssl) == 0, let session = SSL_get_session(ssl),
            let version = TLSRecordState.Version(rawValue: UInt8(truncatingIfNeeded: SSL_version(ssl))),
            let cipher = TLSRecordState.Cipher.allCases.first(where: { $0.nid == nid })
        else { return false }
        state = TLSRecordState(version: version, cipher: cipher)
        state.read = observations.pointee.read
        state.write = observations.pointee.write
        let fragmentCode = SSL_SESSION_get_max_fragment_length(session)
        if 1...4 ~= fragmentCode { state.maxFragmentLength = 256 << UInt16(fragmentCode) }
        let isComplete =
            switch version {
            case .tls12: deriveTLS12Keys(&state, session, crypto.derivation)
            case .tls13:
                observations.pointee.readSecretSize == cipher.hashSize
                    && observations.pointee.writeSecretSize == cipher.hashSize
                    && state.deriveKeysFromSecrets(using: crypto)
            }
        if !isComplete { state.wipe() }
        return isComplete
    }

    private func deriveTLS12Keys(
        _ state: inout TLSRecordState, _ session: OpaquePointer, _ derivation: TLSKeyDerivation
    ) -> Bool {
        let (keySize, ivSize) = (state.cipher.keySize, 12 - state.explicitNonceSize)
        if state.explicitNonceSize > 0 {
            // The Finished was record 0, so no nonce that is made from a later sequence number can equal its own.
            guard state.write.sequence == 1, let nonce = observations.pointee.finishedNonce else { return false }
            withUnsafeMutableBytes(of: &state.write.iv) { $0.storeBytes(of: nonce, toByteOffset: 4, as: UInt64.self) }
        }
        var clientRandom = [UInt8](repeating: 0, count: 32)
        var serverRandom = clientRandom
        SSL_get_client_random(ssl, &clientRandom, 32)
        SSL_get_server_random(ssl, &serverRandom, 32)
        let masterSize = Int(SSL3_MASTER_SECRET_SIZE)
        return withWipedBytes(count: masterSize + 2 * (keySize + ivSize)) { bytes in
            var block = bytes[masterSize...]
            let start = bytes.baseAddress!.assumingMemoryBound(to: UInt8.self)
            guard SSL_SESSION_get_master_key(session, start, masterSize) == masterSize,
                derivation.deriveKeyBlock(
                    master: .init(rebasing: bytes[..<masterSize]), serverRandom: serverRandom,
                    clientRandom: clientRandom, state.cipher, into: .init(rebasing: block))
            else { return false }
            for index in 0..<keySize { state.read.key[index] = block.removeFirst() }
            for index in 0..<keySize { state.write.key[index] = block.removeFirst() }
            for index in 0..<ivSize { state.read.iv[index] = block.removeFirst() }
            for index in 0..<ivSize { state.write.iv[index] = block.removeFirst() }
            return true
        }
    }

    private static func observations(of ssl: OpaquePointer?) -> UnsafeMutablePointer<Observations>? {
        SSL_get_ex_data(ssl, 0)?.assumingMemoryBound(to: Observations.self)
    }

    /// Counts records. Session tickets and a Finished in several fragments use sequence numbers of the final keys.
    private static let onMessage: gw_message_callback = { isWrite, _, kind, bytes, count, ssl, _ in
        guard kind == SSL3_RT_HEADER, count > 0, let bytes, let seen = observations(of: ssl) else { return }
        let changesKeys = bytes.load(as: UInt8.self) == TLSRecordState.ContentType.changeCipherSpec.rawValue
        if isWrite == 1 {
            seen.pointee.write.sequence = changesKeys ? 0 : seen.pointee.write.sequence + 1
        } else {
            seen.pointee.read.sequence = changesKeys ? 0 : seen.pointee.read.sequence + 1
        }
    }

    /// Receives a line of the key log (RFC 9850) at the moment when libssl starts to use its secret.
    private static let onSecret: SSL_CTX_keylog_cb_func = { ssl, line in
        guard let line, let seen = observations(of: ssl) else { return }
        let text = UnsafeRawBufferPointer(start: line, count: strlen(line))
        if text.starts(with: "CLIENT_TRAFFIC_SECRET_0 ".utf8) {
            seen.pointee.readSecretSize = readSecret(in: line, into: &seen.pointee.read)
        } else if text.starts(with: "SERVER_TRAFFIC_SECRET_0 ".utf8) {
            seen.pointee.writeSecretSize = readSecret(in: line, into: &seen.pointee.write)
        }
    }

    /// Returns the size of the secret, or 0 if the line does not end with one.
    private static func readSecret(in line: UnsafePointer<CChar>, into direction: inout TLSRecordState.Direction) -> Int
    {
        direction.sequence = 0
        var size = 0
        let result = withUnsafeMutableBytes(of: &direction.secret) { secret in
            OPENSSL_hexstr2buf_ex(
                secret.baseAddress!.assumingMemoryBound(to: UInt8.self), secret.count, &size, strrchr(line, 32) + 1, 0)
        }
        return result == 1 ? size : 0
    }
}
