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
}

extension TLSRecordState: CustomStringConvertible, CustomReflectable {
    /// Printing a value that contains the state does not reveal its keys.
    public var description: String { "\(version) \(cipher)" }
    public var customMirror: Mirror { Mirror(self, children: []) }
}
