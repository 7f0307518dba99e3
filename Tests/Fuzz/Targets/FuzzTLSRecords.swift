import COpenSSL
import TLS

/// Fuzzes the record layer. The input describes records, which are sealed here, because a fuzzer cannot forge a tag.
/// Only application data that was sealed may come out, and the result must depend neither on how the stream is divided
/// nor on moves of the state between the pieces.
func fuzzTLSRecords(_ input: UnsafeRawBufferPointer) {
    var script = input[...]
    let encoded = UnsafeRawBufferPointer(rebasing: script.prefix(TLSRecordState.encodedSize))
    guard let initial = TLSRecordState(decoding: encoded) else { return }
    script = script.dropFirst(encoded.count)

    var (whole, stream, sealed) = (RecordReceiver(initial), [UInt8](), [UInt8]())
    while script.count >= 4, whole.end == nil, stream.count < 100_000 {
        let (type, padding) = (script.removeFirst(), Int(script.removeFirst()))
        let count = Int(script.removeFirst() & 0x7f) << 8 | Int(script.removeFirst())
        var record = Array(script.prefix(count))
        script = script.dropFirst(count)
        // Bytes that are inserted as they are do not belong to any record that a client has sealed.
        if type != 0xff {
            var inner = record
            if initial.version == .tls13 { inner += [type] + [UInt8](repeating: 0, count: padding * padding / 3) }
            let content =
                initial.version == .tls13 ? inner[..<((inner.lastIndex { $0 != 0 } ?? -1) + 1)] : inner + [type]
            if content.last == 23 { sealed += content.dropLast() }
            record = seal(inner, type: initial.version == .tls13 ? 23 : type, for: whole.state)
        }
        stream += record
        whole.receive(record[...])
        if type == 0xff { break }
    }
    check(whole.end == nil ? whole.plaintext == sealed : sealed.starts(with: whole.plaintext), "other data came out")

    var (divided, sizes, rest) = (RecordReceiver(initial), PieceSizeGenerator(stream.count), stream[...])
    while !rest.isEmpty {
        let piece = rest.prefix(sizes.next())
        rest = rest.dropFirst(piece.count)
        divided.receive(piece)
        divided.move()
    }
    check(divided.plaintext == whole.plaintext && divided.end == whole.end, "pieces give another result")
    checkResponse(sealed, from: whole.state)
}

private nonisolated(unsafe) let cache = TLSRecordCryptoCache(capacity: 1)

private struct RecordReceiver {
    var state: TLSRecordState
    var plaintext: [UInt8] = []
    var end: TLSRecordState.Opened.End?
    private var partial: [UInt8] = []

    init(_ state: TLSRecordState) { self.state = state }

    mutating func receive(_ bytes: ArraySlice<UInt8>) {
        guard end == nil else { return }
        let output = UnsafeMutableRawBufferPointer.allocate(byteCount: partial.count + bytes.count, alignment: 1)
        defer { output.deallocate() }
        var opened = TLSRecordState.Opened()
        (partial + bytes).withUnsafeBytes { input in
            Input.withCopy(input) { state.open(.init($0), into: output, &opened, using: cache[0]) }
            partial = Array(input[opened.consumed...])
        }
        plaintext += output[..<opened.plaintextCount]
        end = opened.end
        check(end != nil || partial.withUnsafeBytes(state.isPartialRecord), "a complete record is left")
        check(end != nil || partial.count < TLSRecordState.maxRecordSize, "\(partial.count) bytes are left")
    }

    mutating func move() { state = state.encoded.withUnsafeBytes(TLSRecordState.init(decoding:))! }
}

extension TLSRecordState {
    fileprivate var encoded: [UInt8] {
        var bytes = [UInt8](repeating: 0, count: Self.encodedSize)
        bytes.withUnsafeMutableBytes(encode(into:))
        return bytes
    }
}

/// The positions of fields in an encoded `TLSRecordState`.
private enum Field {
    static let (counters, read, write) = (3..<6, 6..<106, 106..<206)
    static let (readKey, readIV, readSequence, writeSequence) = (54..<86, 86..<98, 98..<106, 198..<206)
}

/// Returns the record that `state` expects next. It shares no code with the record layer, so that a mistake there cannot
/// cancel out (RFC 8446, section 5.2; RFC 5288, section 3; RFC 7905, section 2).
private func seal(_ inner: [UInt8], type: UInt8, for state: TLSRecordState) -> [UInt8] {
    func header(length: Int) -> [UInt8] { [type, 3, 3, UInt8(length >> 8), UInt8(length & 0xff)] }
    let encoded = state.encoded
    let sequence = Array(encoded[Field.readSequence])
    let nonce = zip(encoded[Field.readIV], [0, 0, 0, 0] + sequence).map { $0 ^ $1 }
    let explicitNonce = nonce.suffix(state.version == .tls12 && state.cipher != .chaCha20Poly1305 ? 8 : 0)
    var (ciphertext, tag, count) = (inner, [UInt8](repeating: 0, count: 16), Int32(0))
    let recordHeader = header(length: explicitNonce.count + inner.count + tag.count)
    let additionalData = state.version == .tls13 ? recordHeader : sequence + header(length: inner.count)
    let cipher =
        switch state.cipher {
        case .aes128GCM: EVP_aes_128_gcm()
        case .aes256GCM: EVP_aes_256_gcm()
        case .chaCha20Poly1305: EVP_chacha20_poly1305()
        }
    let context = EVP_CIPHER_CTX_new()
    defer { EVP_CIPHER_CTX_free(context) }
    let results = [
        EVP_EncryptInit_ex(context, cipher, nil, Array(encoded[Field.readKey]), nonce),
        EVP_EncryptUpdate(context, nil, &count, additionalData, Int32(additionalData.count)),
        EVP_EncryptUpdate(context, &ciphertext, &count, inner, Int32(inner.count)),
        EVP_EncryptFinal_ex(context, &tag, &count),
        EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, Int32(tag.count), &tag),
    ]
    check(results.allSatisfy { $0 == 1 }, "cannot seal")
    return recordHeader + explicitNonce + ciphertext + tag
}

private func checkResponse(_ response: [UInt8], from state: TLSRecordState) {
    var (server, client) = (state, state.encoded)
    (client[Field.read], client[Field.counters]) = (client[Field.write], [0, 0, 0])
    let sequence = client[Field.writeSequence].reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
    var records = [UInt8](repeating: 0, count: TLSRecordState.maxSealedSize(of: response.count))
    let count = records.withUnsafeMutableBytes { output in
        response.withUnsafeBytes { server.seal($0, into: output, using: cache[0]) }
    }
    guard let count else { return check(sequence > .max - 1000, "cannot seal the response") }
    var receiver = RecordReceiver(client.withUnsafeBytes(TLSRecordState.init(decoding:))!)
    receiver.receive(records[..<count])
    check(receiver.plaintext == response && receiver.end == nil, "the response differs")
}
