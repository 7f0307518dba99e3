import Posix
import TLS

/// Moves the TLS state of a client's connection out of the layer and into it. None of this seals a record.
extension TLSLayer where Base: ~Copyable {
    /// Returns whether the connection is established without libssl, and has not failed.
    func canExportTLS(_ slot: ConnectionSlot) -> Bool {
        guard let channel = findChannel(slot) else { return false }
        return channel.pointee.records.hasKeys
            && (channel.pointee.state == .open || channel.pointee.state == .peerClosed)
    }

    /// Returns the only copy of the state, and discards TLS on the slot. No receive may be in flight. Input that the
    /// engine holds is ciphertext that follows `partialRecord`.
    mutating func exportTLS(_ slot: ConnectionSlot) -> ExportedTLSConnection? {
        guard canExportTLS(slot), let channel = findChannel(slot) else { return nil }
        defer { remove(slot, channel) }
        return ExportedTLSConnection(
            records: channel.pointee.records, partialRecord: Array(channel.pointee.partialRecord.bytes),
            unread: Array(channel.pointee.unread.bytes), subject: Array(channel.pointee.subject.bytes),
            applicationProtocol: channel.pointee.applicationProtocol,
            isPeerClosed: channel.pointee.state == .peerClosed, hasSentCloseNotify: channel.pointee.hasSentCloseNotify)
    }

    /// Continues an exported connection on a slot that was just adopted, in place of `startTLS`. The caller then wipes
    /// its copy. Returns false if this machine leaves records to libssl, or if no export can have produced the value.
    mutating func adoptTLS(
        _ slot: ConnectionSlot, _ connection: ExportedTLSConnection, with server: TLSServerContext, peer: SocketAddress
    ) -> Bool {
        guard server.recordLayer == .gwnode, connection.records.hasKeys,
            connection.partialRecord.withUnsafeBytes(connection.records.isPartialRecord),
            connection.unread.count <= Self.plaintextCapacity, connection.subject.count <= SSLHandle.maxSubjectBytes
        else { return false }
        startTLS(slot, with: server, peer: peer)
        let channel = channels[Int(slot.index)]!
        channel.pointee.state = connection.isPeerClosed ? .peerClosed : .open
        channel.pointee.hasSentCloseNotify = connection.hasSentCloseNotify
        channel.pointee.reportsHandshake = false
        channel.pointee.records = connection.records
        channel.pointee.applicationProtocol = connection.applicationProtocol
        connection.partialRecord.withUnsafeBytes { pool.append($0, to: &channel.pointee.partialRecord) }
        connection.unread.withUnsafeBytes { pool.append($0, to: &channel.pointee.unread) }
        connection.subject.withUnsafeBytes { pool.append($0, to: &channel.pointee.subject) }
        return true
    }

    /// Erases the keys without an alert. The slot is then a plain one, on which nothing may be sent.
    mutating func discardTLS(_ slot: ConnectionSlot) {
        if let channel = findChannel(slot) { remove(slot, channel) }
    }
}
