/// The form in which the state travels to another node or process. The caller provides the memory and wipes it.
extension TLSRecordState {
    public static var encodedSize: Int { settingsSize + 2 * Direction.encodedSize }
    private static var settingsSize: Int { 6 }

    /// Writes exactly `encodedSize` bytes.
    public func encode(into bytes: UnsafeMutableRawBufferPointer) {
        precondition(hasKeys && bytes.count == Self.encodedSize)
        bytes[0] = version.rawValue
        bytes[1] = cipher.rawValue
        bytes[2] = UInt8(maxFragmentLength.trailingZeroBitCount)
        bytes[3] = owesKeyUpdate ? 1 : 0
        bytes[4] = keyUpdateBytesRead
        bytes[5] = emptyRecords
        read.encode(into: bytes, at: Self.settingsSize)
        write.encode(into: bytes, at: Self.settingsSize + Direction.encodedSize)
    }

    /// Returns nil unless the bytes are the encoding of a possible state.
    public init?(decoding bytes: UnsafeRawBufferPointer) {
        guard bytes.count == Self.encodedSize, let version = Version(rawValue: bytes[0]),
            let cipher = Cipher(rawValue: bytes[1]), 9...14 ~= bytes[2], bytes[3] <= 1, bytes[4] <= 4,
            version == .tls13 || bytes[3] == 0 && bytes[4] == 0
        else { return nil }
        self.init(version: version, cipher: cipher)
        maxFragmentLength = 1 << UInt16(bytes[2])
        owesKeyUpdate = bytes[3] == 1
        keyUpdateBytesRead = bytes[4]
        emptyRecords = bytes[5]
        // The encoding does not say how many records the client has yet to read.
        keyUpdateAllowance = Self.maxKeyUpdateAllowance
        read.decode(bytes, at: Self.settingsSize)
        write.decode(bytes, at: Self.settingsSize + Direction.encodedSize)
    }
}

extension TLSRecordState.Direction {
    fileprivate static var encodedSize: Int { 100 }

    fileprivate func encode(into bytes: UnsafeMutableRawBufferPointer, at offset: Int) {
        for index in secret.indices { bytes[offset + index] = secret[index] }
        for index in key.indices { bytes[offset + 48 + index] = key[index] }
        for index in iv.indices { bytes[offset + 80 + index] = iv[index] }
        bytes.storeBytes(of: sequence.bigEndian, toByteOffset: offset + 92, as: UInt64.self)
    }

    fileprivate mutating func decode(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        for index in secret.indices { secret[index] = bytes[offset + index] }
        for index in key.indices { key[index] = bytes[offset + 48 + index] }
        for index in iv.indices { iv[index] = bytes[offset + 80 + index] }
        sequence = UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: offset + 92, as: UInt64.self))
    }
}
