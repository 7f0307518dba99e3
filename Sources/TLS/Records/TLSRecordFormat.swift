/// The layout of protected records (RFC 8446, section 5.2; RFC 5288, section 3; RFC 7905, section 2).
extension TLSRecordState {
    enum ContentType: UInt8 {
        case changeCipherSpec = 20
        case alert = 21
        case handshake = 22
        case applicationData = 23
    }

    static var headerSize: Int { 5 }
    static var tagSize: Int { 16 }
    /// The version field of every protected record, also in TLS 1.3.
    static var recordVersion: UInt16 { 0x0303 }
    /// A KeyUpdate message without its last byte, which is 1 if the sender requests an update in return.
    static var keyUpdatePrefix: InlineArray<4, UInt8> { [24, 0, 0, 1] }

    /// The size of the largest record that is accepted, with its header.
    public static var maxRecordSize: Int { headerSize + 8 + (1 << 14) + tagSize }

    /// With GCM, a record of TLS 1.2 carries the last eight bytes of its nonce.
    var explicitNonceSize: Int { version == .tls12 && cipher != .chaCha20Poly1305 ? 8 : 0 }

    /// The bytes between the header and the end of a record that are not content, if there is no padding.
    var expansion: Int { explicitNonceSize + (version == .tls13 ? 1 : 0) + Self.tagSize }

    /// Returns how many more bytes `open` needs before it can do anything with the start of a record.
    public static func missingBytes(after partial: UnsafeRawBufferPointer) -> Int {
        headerSize - partial.count + (partial.count < headerSize ? 0 : length(in: partial.baseAddress!))
    }

    static func length(in header: UnsafeRawPointer) -> Int {
        Int(UInt16(bigEndian: header.loadUnaligned(fromByteOffset: 3, as: UInt16.self)))
    }

    static func writeHeader(_ type: UInt8, length: Int, to header: UnsafeMutableRawPointer) {
        header.storeBytes(of: type, as: UInt8.self)
        header.storeBytes(of: recordVersion, toByteOffset: 1, as: UInt16.self)
        header.storeBytes(of: UInt16(length).bigEndian, toByteOffset: 3, as: UInt16.self)
    }
}

/// The nonce and the additional data with which one record is sealed or opened.
struct AEADParameters {
    private(set) var nonce: InlineArray<12, UInt8>
    private(set) var additionalData = InlineArray<13, UInt8>(repeating: 0)
    let additionalDataCount: Int

    /// The length in `header` is that of the ciphertext, which TLS 1.2 replaces with that of the plaintext.
    @inline(__always)
    init(
        _ version: TLSRecordState.Version, iv: InlineArray<12, UInt8>, sequence: UInt64, header: UnsafeRawPointer,
        plaintextCount: Int
    ) {
        nonce = iv
        additionalDataCount = version == .tls13 ? TLSRecordState.headerSize : 13
        explicitNonce ^= sequence.bigEndian
        withUnsafeMutableBytes(of: &additionalData) { bytes in
            switch version {
            case .tls13: bytes.baseAddress!.copyMemory(from: header, byteCount: TLSRecordState.headerSize)
            case .tls12:
                bytes.storeBytes(of: sequence.bigEndian, as: UInt64.self)
                TLSRecordState.writeHeader(
                    header.load(as: UInt8.self), length: plaintextCount, to: bytes.baseAddress! + 8)
            }
        }
    }

    /// The last eight bytes of the nonce, in network byte order.
    var explicitNonce: UInt64 {
        get { withUnsafeBytes(of: nonce) { $0.loadUnaligned(fromByteOffset: 4, as: UInt64.self) } }
        set { withUnsafeMutableBytes(of: &nonce) { $0.storeBytes(of: newValue, toByteOffset: 4, as: UInt64.self) } }
    }
}
