/// Finds the server name (SNI) in the first bytes of a TLS connection, without taking part in the handshake. The parser
/// is stateless, so call it again with all bytes when more have arrived.
public enum ClientHelloParser {
    public enum Result: Equatable, Sendable {
        case incomplete
        /// The first byte does not start a TLS handshake.
        case notTLS
        case malformed
        /// The server name is in the first `nameCount` bytes of the output, in lowercase and without a final dot. The
        /// count is 0 if the client sent no name, or one that no host can have.
        case complete(nameCount: Int)
    }

    public static let maximumNameBytes = 255

    /// - Parameter name: A buffer of at least `maximumNameBytes`.
    public static func parse(_ bytes: UnsafeRawBufferPointer, name: UnsafeMutableRawBufferPointer) -> Result {
        if let first = bytes.first, first != HandshakeReader.contentType { return .notTLS }
        var reader = HandshakeReader(bytes)
        do throws(HandshakeReader.Failure) {
            let clientHello = 1
            guard try reader.number(bytes: 1) == clientHello else { return .malformed }
            reader.remaining = try reader.number(bytes: 3)
            // Skipping the message first makes the work for an incomplete one depend only on its number of records.
            var whole = reader
            try whole.skip(whole.remaining)
            return .complete(nameCount: try readBody(&reader, name))
        } catch {
            return error == .incomplete ? .incomplete : .malformed
        }
    }

    /// Reads the body of a ClientHello (RFC 8446 section 4.1.2).
    private static func readBody(_ reader: inout HandshakeReader, _ name: UnsafeMutableRawBufferPointer)
        throws(HandshakeReader.Failure) -> Int
    {
        let versionAndRandom = 34
        try reader.skip(versionAndRandom)
        // The session ID, the cipher suites and the compression methods follow.
        try reader.skip(try reader.number(bytes: 1))
        try reader.skip(try reader.number(bytes: 2))
        try reader.skip(try reader.number(bytes: 1))
        if reader.remaining == 0 { return 0 }
        let extensionBytes = try reader.number(bytes: 2)
        guard extensionBytes == reader.remaining else { throw .malformed }
        var nameCount: Int?
        while reader.remaining > 0 {
            let (type, length) = (try reader.number(bytes: 2), try reader.number(bytes: 2))
            let serverName = 0
            guard type == serverName else {
                try reader.skip(length)
                continue
            }
            // With two names, the backend could choose another one than the gateway did.
            guard nameCount == nil else { throw .malformed }
            nameCount = try readServerName(&reader, length, name)
        }
        return nameCount ?? 0
    }

    /// Reads a `server_name` extension, whose list has exactly one host name (RFC 6066 section 3).
    private static func readServerName(
        _ reader: inout HandshakeReader, _ length: Int, _ name: UnsafeMutableRawBufferPointer
    ) throws(HandshakeReader.Failure) -> Int {
        let (listBytes, type) = (try reader.number(bytes: 2), try reader.number(bytes: 1))
        let count = try reader.number(bytes: 2)
        guard listBytes == length - 2, type == 0, count == length - 5, 1...maximumNameBytes ~= count else {
            throw .malformed
        }
        var isHostName = true
        for index in 0..<count {
            let byte = UInt8(try reader.number(bytes: 1))
            name[index] = byte.lowercased
            let isPunctuation = byte == .period || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_")
            isHostName = isHostName && (byte.isASCIILetterOrDigit || isPunctuation)
        }
        guard isHostName else { return 0 }
        return name[count - 1] == .period ? count - 1 : count
    }
}

/// Reads a handshake message that may be split across records at any byte (RFC 8446 section 5.1).
private struct HandshakeReader {
    enum Failure: Error {
        case incomplete, malformed
    }

    static let contentType: UInt8 = 22
    private static let headerBytes = 5
    private static let maximumRecordBytes = 1 << 14

    private let bytes: UnsafeRawBufferPointer
    private var position = 0
    private var remainingInRecord = 0
    /// The number of bytes that the message has left. It starts as the length of the message's header.
    var remaining = 4

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    mutating func number(bytes count: Int) throws(Failure) -> Int {
        var value = 0
        for _ in 0..<count {
            try skip(1)
            value = value << 8 | Int(bytes[position - 1])
        }
        return value
    }

    mutating func skip(_ count: Int) throws(Failure) {
        guard count <= remaining else { throw .malformed }
        remaining -= count
        var count = count
        while count > 0 {
            if remainingInRecord == 0 { try startRecord() }
            let step = min(count, remainingInRecord)
            guard step <= bytes.count - position else { throw .incomplete }
            position += step
            remainingInRecord -= step
            count -= step
        }
    }

    private mutating func startRecord() throws(Failure) {
        guard Self.headerBytes <= bytes.count - position else { throw .incomplete }
        let length = Int(bytes[position + 3]) << 8 | Int(bytes[position + 4])
        guard bytes[position] == Self.contentType, bytes[position + 1] == 3, 1...Self.maximumRecordBytes ~= length
        else { throw .malformed }
        position += Self.headerBytes
        remainingInRecord = length
    }
}
