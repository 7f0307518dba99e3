import COpenSSL

/// Everything that protects the records of one established TLS connection, on the server's side.
///
/// Only one copy may ever seal records, because two would use the same nonces. Call `wipe` on every copy that is no
/// longer needed.
public struct TLSRecordState: BitwiseCopyable, Sendable {
    public enum Version: UInt8, CaseIterable, BitwiseCopyable, Sendable {
        case tls12 = 3
        case tls13 = 4
    }

    public enum Cipher: UInt8, CaseIterable, BitwiseCopyable, Sendable {
        case aes128GCM, aes256GCM, chaCha20Poly1305
    }

    /// The keys of one direction. Values that are shorter than their field are followed by zeros.
    struct Direction: BitwiseCopyable {
        /// The traffic secret from which a key update derives the next keys. TLS 1.2 has none.
        var secret = InlineArray<48, UInt8>(repeating: 0)
        var key = InlineArray<32, UInt8>(repeating: 0)
        /// The nonce of the record with the sequence number 0.
        var iv = InlineArray<12, UInt8>(repeating: 0)
        /// The number of the next record.
        var sequence: UInt64 = 0
    }

    public internal(set) var version: Version
    public internal(set) var cipher: Cipher
    var read = Direction()
    var write = Direction()
    /// The most plaintext in a record, which the client may have lowered (RFC 6066, section 4).
    var maxFragmentLength: UInt16 = 1 << 14
    /// True if the client has requested a key update, which precedes the next application data.
    var owesKeyUpdate = false
    /// How many bytes of a KeyUpdate message have arrived, if it spans records.
    var keyUpdateBytesRead: UInt8 = 0
    /// The number of records that have arrived since the last application data in either direction.
    var emptyRecords: UInt8 = 0
    /// The number of key updates that do not count as `emptyRecords`. Each sealed record adds one, because a Java client
    /// at its key limit requests an update for every record that it reads before the answer.
    var keyUpdateAllowance: UInt32 = 0
    /// False once the state has been wiped, after which it neither seals nor opens.
    public internal(set) var hasKeys = true

    /// The state of a connection that has no keys yet.
    public static var wiped: TLSRecordState { TLSRecordState(version: .tls13, cipher: .aes128GCM, hasKeys: false) }

    public mutating func wipe() {
        withUnsafeMutableBytes(of: &self.read) { OPENSSL_cleanse($0.baseAddress, $0.count) }
        withUnsafeMutableBytes(of: &self.write) { OPENSSL_cleanse($0.baseAddress, $0.count) }
        hasKeys = false
    }

    public struct Opened: Equatable {
        public enum End: Equatable {
            /// The client has sent close_notify.
            case closed
            /// The client has sent a fatal alert.
            case aborted
            /// The input violates the protocol, and the client is to get this alert.
            case refused(TLSAlert)
        }

        /// The size of the records that were opened. Unless the input has ended, the rest is the start of a record.
        public var consumed = 0
        public var plaintextCount = 0
        /// True if the client has tried to renegotiate, and waits for the alert `noRenegotiation`.
        public var asksToRenegotiate = false
        public var end: End?

        public init() {}
    }

    /// Records without application data cost time, but no limit or timeout of the application sees them.
    private static var maxEmptyRecords: UInt8 { 32 }
    /// This is more key updates than fit into the socket buffers of a connection.
    static var maxKeyUpdateAllowance: UInt32 { 1 << 20 }

    /// Opens the complete records at the start of `input`, sets `opened.consumed`, and appends their application data
    /// to the first `opened.plaintextCount` bytes of `output`. The rest of `output` may be overwritten.
    public mutating func open(
        _ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer, _ opened: inout Opened,
        using crypto: TLSRecordCrypto
    ) {
        opened.consumed = 0
        do throws(TLSAlert) {
            while opened.end == nil, input.count - opened.consumed >= Self.headerSize {
                let record = input.baseAddress! + opened.consumed
                let size = Self.headerSize + (try checkedLength(in: record))
                if size > input.count - opened.consumed { return }
                let space = UnsafeMutableRawBufferPointer(rebasing: output[opened.plaintextCount...])
                let (type, count) = try decrypt(record, into: space, crypto)
                try handle(type, UnsafeRawBufferPointer(rebasing: space[..<count]), &opened, crypto)
                opened.consumed += size
            }
        } catch {
            opened.end = .refused(error)
        }
    }

    /// Returns whether `open` would leave these bytes unconsumed and wait for more.
    public func isPartialRecord(_ bytes: UnsafeRawBufferPointer) -> Bool {
        bytes.count < Self.headerSize
            || Self.missingBytes(after: bytes) > 0 && (try? checkedLength(in: bytes.baseAddress!)) != nil
    }

    private func checkedLength(in header: UnsafeRawPointer) throws(TLSAlert) -> Int {
        let type = ContentType(rawValue: header.load(as: UInt8.self))
        switch version {
        case .tls13:
            guard type == .applicationData else { throw .unexpectedMessage }
        case .tls12:
            guard type != nil, type != .changeCipherSpec else { throw .unexpectedMessage }
            guard header.loadUnaligned(fromByteOffset: 1, as: UInt16.self) == Self.recordVersion else {
                throw .protocolVersion
            }
        }
        let length = Self.length(in: header)
        // The limit includes the padding (RFC 8446, section 5.4).
        guard length <= Int(maxFragmentLength) + expansion else { throw .recordOverflow }
        return length
    }

    private mutating func decrypt(
        _ record: UnsafeRawPointer, into output: UnsafeMutableRawBufferPointer, _ crypto: TLSRecordCrypto
    ) throws(TLSAlert) -> (type: UInt8, count: Int) {
        let count = Self.length(in: record) - explicitNonceSize - Self.tagSize
        guard count >= 0 else { throw .badRecordMAC }
        guard hasKeys, read.sequence < .max, count <= output.count, let plaintext = output.baseAddress,
            let context = crypto.context(.opening, cipher, key: &read.key)
        else { throw .internalError }
        var parameters = AEADParameters(
            version, iv: read.iv, sequence: read.sequence, header: record, plaintextCount: count)
        if explicitNonceSize > 0 {
            parameters.explicitNonce = record.loadUnaligned(fromByteOffset: Self.headerSize, as: UInt64.self)
        }
        let ciphertext = record + Self.headerSize + explicitNonceSize
        guard context.open(ciphertext, count: count, parameters, into: plaintext) else { throw .badRecordMAC }
        read.sequence += 1
        switch version {
        case .tls12: return (record.load(as: UInt8.self), count)
        case .tls13:
            guard let end = output[..<count].lastIndex(where: { $0 != 0 }) else { throw .unexpectedMessage }
            return (output[end], end)
        }
    }

    private mutating func handle(
        _ rawType: UInt8, _ content: UnsafeRawBufferPointer, _ opened: inout Opened, _ crypto: TLSRecordCrypto
    ) throws(TLSAlert) {
        let type = ContentType(rawValue: rawType)
        guard keyUpdateBytesRead == 0 || type == .handshake, type == .applicationData || !content.isEmpty else {
            throw .unexpectedMessage
        }
        switch type {
        case .applicationData:
            opened.plaintextCount += content.count
            if !content.isEmpty { return emptyRecords = 0 }
        case .alert:
            opened.end = try end(after: content)
            if opened.end != nil { return }
        case .handshake:
            switch version {
            case .tls13:
                try readKeyUpdate(content, crypto)
                if keyUpdateAllowance > 0 { return keyUpdateAllowance -= 1 }
            case .tls12:
                guard Self.isClientHello(content) else { throw .unexpectedMessage }
                opened.asksToRenegotiate = true
            }
        case .changeCipherSpec, nil: throw .unexpectedMessage
        }
        guard emptyRecords < Self.maxEmptyRecords else { throw .unexpectedMessage }
        emptyRecords += 1
    }

    /// Returns nil for a warning, after which the connection continues.
    private func end(after alert: UnsafeRawBufferPointer) throws(TLSAlert) -> Opened.End? {
        guard alert.count == 2 else { throw .decodeError }
        if alert[1] == TLSAlert.closeNotify.rawValue { return .closed }
        switch (version, alert[0]) {
        case (.tls13, _): return alert[1] == TLSAlert.userCanceled ? nil : .aborted
        case (.tls12, TLSAlert.warningLevel): return nil
        case (.tls12, TLSAlert.fatalLevel): return .aborted
        case (.tls12, _): throw .illegalParameter
        }
    }

    private static func isClientHello(_ message: UnsafeRawBufferPointer) -> Bool {
        message.count >= 4 && UInt32(bigEndian: message.loadUnaligned(as: UInt32.self)) == 1 << 24 + (message.count - 4)
    }

    /// KeyUpdate is the only handshake message that a client may send, because the server requests no certificate
    /// after the handshake.
    private mutating func readKeyUpdate(_ fragment: UnsafeRawBufferPointer, _ crypto: TLSRecordCrypto) throws(TLSAlert)
    {
        for (index, byte) in fragment.enumerated() {
            let position = Int(keyUpdateBytesRead)
            if position < Self.keyUpdatePrefix.count {
                guard byte == Self.keyUpdatePrefix[position] else {
                    throw position == 0 ? .unexpectedMessage : .decodeError
                }
                keyUpdateBytesRead += 1
                continue
            }
            guard byte <= 1 else { throw .illegalParameter }
            // A message that changes the keys must end its record (RFC 8446, section 5.1).
            guard index == fragment.count - 1 else { throw .unexpectedMessage }
            keyUpdateBytesRead = 0
            if byte == 1 { owesKeyUpdate = true }
            guard crypto.derivation.update(&read, cipher) else { throw .internalError }
        }
    }

    /// One AES-GCM key may protect 2^24.5 records (RFC 8446, section 5.5).
    private static var maxRecordsPerGCMKey: UInt64 { 1 << 24 }

    /// Returns an upper bound on what `seal` writes, for the smallest fragment length that a client can negotiate.
    public static func maxSealedSize(of plaintextCount: Int) -> Int { plaintextCount + (plaintextCount / 512 + 3) * 32 }

    /// Writes application data as records, and returns their size. After a failure it returns nil and wipes the state,
    /// because the client could not open any later record.
    public mutating func seal(
        _ plaintext: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer, using crypto: TLSRecordCrypto
    ) -> Int? {
        var (rest, written) = (plaintext[...], 0)
        while !rest.isEmpty {
            let fragment = UnsafeRawBufferPointer(rebasing: rest.prefix(Int(maxFragmentLength)))
            guard !needsKeyUpdate || sealKeyUpdate(output, &written, crypto),
                sealRecord(.applicationData, fragment, output, &written, crypto)
            else {
                wipe()
                return nil
            }
            rest = rest.dropFirst(fragment.count)
            emptyRecords = 0
            keyUpdateAllowance = min(keyUpdateAllowance + 1, Self.maxKeyUpdateAllowance)
        }
        return written
    }

    /// Writes an alert, and returns its size. A fatal alert or a failure wipes the state.
    public mutating func seal(
        _ alert: TLSAlert, into output: UnsafeMutableRawBufferPointer, using crypto: TLSRecordCrypto
    ) -> Int? {
        var written = 0
        let content = (alert.isFatal ? TLSAlert.fatalLevel : TLSAlert.warningLevel, alert.rawValue)
        let isSealed = withUnsafeBytes(of: content) { sealRecord(.alert, $0, output, &written, crypto) }
        if alert.isFatal || !isSealed { wipe() }
        return isSealed ? written : nil
    }

    private var needsKeyUpdate: Bool {
        owesKeyUpdate || write.sequence >= Self.maxRecordsPerGCMKey && version == .tls13 && cipher != .chaCha20Poly1305
    }

    private mutating func sealKeyUpdate(
        _ output: UnsafeMutableRawBufferPointer, _ written: inout Int, _ crypto: TLSRecordCrypto
    ) -> Bool {
        owesKeyUpdate = false
        let message = (Self.keyUpdatePrefix, UInt8(0))
        return withUnsafeBytes(of: message) { sealRecord(.handshake, $0, output, &written, crypto) }
            && crypto.derivation.update(&write, cipher)
    }

    private mutating func sealRecord(
        _ type: ContentType, _ content: UnsafeRawBufferPointer, _ output: UnsafeMutableRawBufferPointer,
        _ written: inout Int, _ crypto: TLSRecordCrypto
    ) -> Bool {
        let length = content.count + expansion
        guard hasKeys, write.sequence < .max, Self.headerSize + length <= output.count - written,
            let context = crypto.context(.sealing, cipher, key: &write.key)
        else { return false }
        let record = output.baseAddress! + written
        let hidesType = version == .tls13
        Self.writeHeader((hidesType ? .applicationData : type).rawValue, length: length, to: record)
        let parameters = AEADParameters(
            version, iv: write.iv, sequence: write.sequence, header: record, plaintextCount: content.count)
        write.sequence += 1
        if explicitNonceSize > 0 {
            record.storeBytes(of: parameters.explicitNonce, toByteOffset: Self.headerSize, as: UInt64.self)
        }
        written += Self.headerSize + length
        return context.seal(
            content, followedBy: hidesType ? type.rawValue : nil, parameters,
            into: record + Self.headerSize + explicitNonceSize)
    }
}

extension TLSRecordState: CustomStringConvertible, CustomReflectable {
    /// Printing a value that contains the state does not reveal its keys.
    public var description: String { "\(version) \(cipher)" }
    public var customMirror: Mirror { Mirror(self, children: []) }
}
