/// Fuzzes the record layer. The input describes records, which are sealed here, because a fuzzer cannot forge a tag.
/// Only application data that was sealed may come out, and the result must depend neither on how the stream is divided
/// nor on moves of the state between the pieces.
func fuzzTLSRecords(_ data: UnsafePointer<UInt8>, _ size: Int) -> Int32 {
    var script = UnsafeRawBufferPointer(start: data, count: size)[...]
    let encoded = UnsafeRawBufferPointer(rebasing: script.prefix(TLSRecordState.encodedSize))
    guard let initial = TLSRecordState(decoding: encoded) else { return 0 }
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
    return 0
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

    mutating func move() {
        withWipedBytes(count: TLSRecordState.encodedSize) { bytes in
            state.encode(into: bytes)
            state = TLSRecordState(decoding: .init(bytes))!
        }
    }
}

/// Returns the record that `state` expects next.
private func seal(_ inner: [UInt8], type: UInt8, for state: TLSRecordState) -> [UInt8] {
    var read = state.read
    let start = TLSRecordState.headerSize + state.explicitNonceSize
    var record = [UInt8](repeating: 0, count: start + inner.count + TLSRecordState.tagSize)
    record.withUnsafeMutableBytes { record in
        let header = record.baseAddress!
        TLSRecordState.writeHeader(type, length: record.count - TLSRecordState.headerSize, to: header)
        let parameters = AEADParameters(
            state.version, iv: read.iv, sequence: read.sequence, header: header, plaintextCount: inner.count)
        if state.explicitNonceSize > 0 {
            header.storeBytes(of: parameters.explicitNonce, toByteOffset: 5, as: UInt64.self)
        }
        let plaintext = UnsafeMutableRawBufferPointer(start: header + start, count: inner.count)
        plaintext.copyBytes(from: inner)
        let context = cache[0].context(.sealing, state.cipher, key: &read.key)!
        check(context.seal(.init(plaintext), followedBy: nil, parameters, into: header + start), "cannot seal")
    }
    return record
}

private func checkResponse(_ response: [UInt8], from state: TLSRecordState) {
    var (server, client) = (state, TLSRecordState(version: state.version, cipher: state.cipher))
    (client.read, client.maxFragmentLength) = (state.write, state.maxFragmentLength)
    var records = [UInt8](repeating: 0, count: TLSRecordState.maxSealedSize(of: response.count))
    let count = records.withUnsafeMutableBytes { output in
        response.withUnsafeBytes { server.seal($0, into: output, using: cache[0]) }
    }
    guard let count else { return check(state.write.sequence > .max - 1000, "cannot seal the response") }
    var receiver = RecordReceiver(client)
    receiver.receive(records[..<count])
    check(receiver.plaintext == response && receiver.end == nil, "the response differs")
}
