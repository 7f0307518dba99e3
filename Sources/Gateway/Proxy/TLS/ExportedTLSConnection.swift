import TLS

/// The state that another worker needs, besides the socket and the listener, to continue a TLS connection.
package struct ExportedTLSConnection: Sendable {
    package var records: TLSRecordState
    /// The start of a record whose end has not been received. It is shorter than `TLSRecordState.maxRecordSize`.
    package var partialRecord: [UInt8]
    /// Plaintext that the worker has put back, which the next receive delivers first.
    package var unread: [UInt8]
    /// The subject of the client's verified certificate, or nothing.
    package var subject: [UInt8]
    package var applicationProtocol: ApplicationProtocol?
    /// True if the client has ended its direction.
    package var isPeerClosed: Bool
    package var hasSentCloseNotify: Bool

    package init(
        records: TLSRecordState, partialRecord: [UInt8], unread: [UInt8], subject: [UInt8],
        applicationProtocol: ApplicationProtocol?, isPeerClosed: Bool = false, hasSentCloseNotify: Bool = false
    ) {
        self.records = records
        self.partialRecord = partialRecord
        self.unread = unread
        self.subject = subject
        self.applicationProtocol = applicationProtocol
        self.isPeerClosed = isPeerClosed
        self.hasSentCloseNotify = hasSentCloseNotify
    }
}
