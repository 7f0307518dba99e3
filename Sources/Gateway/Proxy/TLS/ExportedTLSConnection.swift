import Glibc
import HTTP
import Posix
import TLS
import VirtualIPConnections

/// The state that another worker needs, besides the socket and the listener, to continue a TLS connection.
package struct ExportedTLSConnection: Sendable {
    package var records: TLSRecordState
    /// The start of a record whose end has not been received. It is shorter than `TLSRecordState.maxRecordSize`.
    package var partialRecord: [UInt8]
    /// Plaintext that the worker has put back, which the next receive delivers first.
    package var unread: [UInt8]
    /// The text of the `ClientIdentity`.
    package var identity: [UInt8]
    package var applicationProtocol: ApplicationProtocol?
    /// True if the client has ended its direction.
    package var isPeerClosed: Bool
    package var hasSentCloseNotify: Bool
    /// This is set only by listeners with `clientCertificates.hosts`, because only those need it.
    var serverName: [UInt8]?
    var hasServedOtherHosts: Bool = false

    package init(
        records: TLSRecordState, partialRecord: [UInt8], unread: [UInt8], identity: [UInt8],
        applicationProtocol: ApplicationProtocol?, isPeerClosed: Bool = false, hasSentCloseNotify: Bool = false
    ) {
        self.records = records
        self.partialRecord = partialRecord
        self.unread = unread
        self.identity = identity
        self.applicationProtocol = applicationProtocol
        self.isPeerClosed = isPeerClosed
        self.hasSentCloseNotify = hasSentCloseNotify
    }

    // MARK: - Encoding for another worker, process or node

    private static let version: UInt8 = 1
    /// The protocols in the order of their numbers in the encoding.
    private static let protocols: [ApplicationProtocol?] = [nil, .http1, .http2]

    /// Moves the keys into a session, and erases them here.
    package mutating func takeSession(unsent: [UInt8]) -> MigratedTLSSession {
        defer { records.wipe() }
        let keys = MigratedTLSSession.Keys(encodedWithoutUnread())
        return MigratedTLSSession(keys, plaintext: unread, unsent: unsent)
    }

    private func encodedWithoutUnread() -> [UInt8] {
        // The buffer must not grow, because that would leave a copy of the keys in freed memory.
        let variableBytes: Int = partialRecord.count + identity.count + (serverName?.count ?? 0)
        var writer = BinaryWriter(reserving: TLSRecordState.encodedSize + variableBytes + 32)
        writer.write(Self.version)
        withUnsafeTemporaryAllocation(byteCount: TLSRecordState.encodedSize, alignment: 8) { buffer in
            records.encode(into: buffer)
            writer.write(raw: buffer)
            explicit_bzero(buffer.baseAddress!, buffer.count)
        }
        writer.write(UInt8(Self.protocols.firstIndex(of: applicationProtocol) ?? 0))
        writer.write(isPeerClosed)
        writer.write(hasSentCloseNotify)
        writer.write(bytes: partialRecord)
        writer.write(bytes: identity)
        if let serverName {
            writer.write(bytes: serverName)
            writer.write(hasServedOtherHosts)
        }
        return writer.bytes
    }

    /// Takes the keys out of the session. Returns nil if they are malformed or have been taken before.
    package init?(taking session: MigratedTLSSession) {
        guard let connection = session.keys.take({ try? Self(decoding: $0, unread: session.plaintext) }) else {
            return nil
        }
        self = connection
    }

    private init(decoding bytes: [UInt8], unread: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        var state = try reader.readRaw(TLSRecordState.encodedSize)
        defer { state.erase() }
        let number = Int(try reader.read(UInt8.self))
        guard let records = state.withUnsafeBytes(TLSRecordState.init(decoding:)), number < Self.protocols.count else {
            throw .invalid(label: "TLS state", offset: 1)
        }
        let closed = (peer: try reader.readBool("received alert"), here: try reader.readBool("sent alert"))
        self.init(
            records: records,
            partialRecord: try reader.readBytes("partial record", limit: TLSRecordState.maxRecordSize),
            unread: unread, identity: try reader.readBytes("identity", limit: SSLHandle.maxIdentityBytes),
            applicationProtocol: Self.protocols[number], isPeerClosed: closed.peer, hasSentCloseNotify: closed.here)
        if !reader.isAtEnd {
            serverName = try reader.readBytes("server name", limit: ClientHelloParser.maximumNameBytes)
            hasServedOtherHosts = try reader.readBool("other hosts")
        }
        try reader.finish()
    }
}
