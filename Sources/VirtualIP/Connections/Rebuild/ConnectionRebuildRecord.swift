import Posix

/// The state of an open client connection, which a node shares so that others can rebuild or reset the connection if
/// the machine dies.
package struct ConnectionRebuildRecord: Hashable, Sendable {
    /// The TCP state needed to rebuild an idle connection after its machine dies.
    ///
    /// A connection is idle if the client has acknowledged everything that was sent, and every byte received belongs to
    /// a request that has been responded to.
    package struct IdleState: Hashable, Sendable {
        /// The negotiated TCP options. Their timestamp is a value that was already sent to the client.
        package var options: TCPConnectionImage.Options
        /// The sequence number of the next byte to send to the client (SND.NXT).
        package var sendSequence: UInt32
        /// The sequence number of the next byte expected from the client (RCV.NXT).
        package var receiveSequence: UInt32

        package init(options: TCPConnectionImage.Options, sendSequence: UInt32, receiveSequence: UInt32) {
            self.options = options
            self.sendSequence = sendSequence
            self.receiveSequence = receiveSequence
        }
    }

    /// The connection's index in the connection table of the node that serves it. A slot has one connection at a time,
    /// so a newer record for it replaces the older one.
    package var slot: UInt32
    package var local: SocketAddress
    package var peer: SocketAddress
    /// The TCP state, or nil if the connection was busy. A busy connection cannot be rebuilt, but its client must be
    /// reset actively: while it waits for a response, it sends nothing that would trigger an RST.
    package var idleState: IdleState?
    /// Set if the connection is the client's side of a tunnel that can be rebuilt. `idleState` is then nil.
    package var tunnel: TunnelRebuildRecord?

    package init(slot: UInt32, local: SocketAddress, peer: SocketAddress, idleState: IdleState?) {
        self.slot = slot
        self.local = local
        self.peer = peer
        self.idleState = idleState
    }

    package var flow: Flow { Flow(local: local, peer: peer) }

    /// The records with which to reset the peers: this one, and for a tunnel that of the connection to its backend.
    package var ends: [ConnectionRebuildRecord] { [self] + Self.all(of: tunnel.map { [$0.backendFlow] } ?? []) }

    /// The slots of the records without state that a holder shares ahead of its workers, which use none of them.
    package static let placeholderSlots: Range<UInt32> = 0xfff0_0000..<0xfff0_2000

    package var isPlaceholder: Bool { Self.placeholderSlots.contains(slot) }

    /// The local and peer socket addresses (the 4-tuple) that identify a TCP connection.
    package struct Flow: Hashable, Sendable {
        package var local: SocketAddress
        package var peer: SocketAddress

        package init(local: SocketAddress, peer: SocketAddress) {
            self.local = local
            self.peer = peer
        }
    }
}

extension ConnectionRebuildRecord {
    /// Creates the record of a connection from its TCP_REPAIR image. The connection counts as idle only if it has no
    /// unread or unacknowledged bytes.
    package init(_ image: TCPConnectionImage, slot: UInt32) {
        let isIdle = image.unread.isEmpty && image.unacknowledged.isEmpty
        let idleState = IdleState(
            options: image.options, sendSequence: image.sendSequence, receiveSequence: image.receiveSequence)
        self.init(slot: slot, local: image.local, peer: image.peer, idleState: isIdle ? idleState : nil)
    }

    /// Creates the records needed to rebuild exported connections, which no longer belong to a worker. Their slot
    /// numbers count down from `UInt32.max`, so they cannot collide with those of workers.
    package static func all(of images: [TCPConnectionImage], _ tunnels: [TunnelImage] = [], toReset: [Flow] = [])
        -> [ConnectionRebuildRecord]
    {
        var records = images.enumerated().map { ConnectionRebuildRecord($1, slot: .max - UInt32($0)) }
        for image in tunnels {
            var record = ConnectionRebuildRecord(
                slot: .max - UInt32(records.count), local: image.client.local, peer: image.client.peer, idleState: nil)
            record.tunnel = TunnelRebuildRecord(image)
            records.append(record)
        }
        for flow in toReset {
            records.append(Self(slot: .max - UInt32(records.count), local: flow.local, peer: flow.peer, idleState: nil))
        }
        return records
    }

    /// Returns one of the rebuildable `records` for each address. A node shares these before it continues any of the
    /// connections, so that their former holder drops its sockets even if the address returns to it at once.
    package static func takeoverEvidence(_ records: [ConnectionRebuildRecord]) -> [ConnectionRebuildRecord] {
        var evidence: [ConnectionRebuildRecord] = []
        for var record in records where record.idleState != nil || record.tunnel != nil {
            record.slot = .max - UInt32(evidence.count)
            if !evidence.contains(where: { $0.local.ip == record.local.ip }) { evidence.append(record) }
        }
        return evidence
    }

    /// Creates records without TCP state, which suffice to reset the clients of connections of which only the 4-tuple
    /// is known. Their slot numbers count down from `UInt32.max`.
    package static func all(of flows: some Sequence<Flow>) -> [ConnectionRebuildRecord] {
        flows.enumerated().map { index, flow in
            ConnectionRebuildRecord(slot: .max - UInt32(index), local: flow.local, peer: flow.peer, idleState: nil)
        }
    }
}

package typealias TCPFlow = ConnectionRebuildRecord.Flow

extension TCPConnectionImage {
    package var flow: ConnectionRebuildRecord.Flow { .init(local: local, peer: peer) }
}

extension ConnectionRebuildRecord: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(slot)
        writer.write(flow)
        guard let tunnel else { return writer.write(optional: idleState) }
        writer.write(UInt8(2))
        writer.write(tunnel)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        slot = try reader.read()
        let flow = try reader.read(Flow.self)
        (local, peer) = (flow.local, flow.peer)
        switch try reader.read(UInt8.self) {
        case 0: break
        case 1: idleState = try reader.read(IdleState.self)
        case 2: tunnel = try reader.read(TunnelRebuildRecord.self)
        case _: throw .invalid(label: "idle state", offset: reader.offset - 1)
        }
        guard tunnel.map({ $0.backendFlow.local.ip == flow.local.ip }) != false else {
            throw .invalid(label: "source address of a tunnel", offset: reader.offset)
        }
    }
}

extension ConnectionRebuildRecord.Flow: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(local)
        writer.write(peer)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        (local, peer) = (try reader.read(), try reader.read())
        guard local.ip.isIPv4 == peer.ip.isIPv4 else {
            throw .invalid(label: "pair of addresses", offset: reader.offset)
        }
    }
}

extension ConnectionRebuildRecord.IdleState: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(options)
        writer.write(sendSequence)
        writer.write(receiveSequence)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        options = try reader.read()
        (sendSequence, receiveSequence) = (try reader.read(), try reader.read())
    }
}
