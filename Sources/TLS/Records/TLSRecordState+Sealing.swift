extension TLSRecordState {
    /// One AES-GCM key may protect 2^24.5 records (RFC 8446, section 5.5).
    static var maxRecordsPerGCMKey: UInt64 { 1 << 24 }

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
