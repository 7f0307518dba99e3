import Posix

/// The state that a worker needs, apart from the two sockets, to continue a tunnel.
package struct TunnelOrigin: Hashable, Sendable {
    /// The `StableHash` of the upstream's name.
    package var upstream: UInt64
    /// The client's address, which is not the socket's peer if there was a PROXY header.
    package var client: SocketAddress
    /// Whether a listener with `forwardTo` opened the tunnel, rather than an HTTP upgrade.
    package var isTCP: Bool
    /// The encoded facts by which a WebSocket was admitted, so that its next worker can end it when they no longer
    /// suffice.
    package var admission: [UInt8] = []

    package static let maxAdmissionBytes: Int = 2048

    package init(upstream: UInt64, client: SocketAddress, isTCP: Bool) {
        self.upstream = upstream
        self.client = client
        self.isTCP = isTCP
    }
}

/// The differences between the sequence numbers that a byte has on the two connections of a tunnel. They never change,
/// because a tunnel neither adds nor removes bytes.
package struct TunnelSequenceOffsets: Hashable, Sendable {
    /// A byte's sequence number towards the backend, minus the one with which the client sent it.
    package var toBackend: UInt32
    package var toClient: UInt32

    package init(toBackend: UInt32, toClient: UInt32) {
        self.toBackend = toBackend
        self.toClient = toClient
    }
}

extension TunnelOrigin: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(upstream)
        writer.write(client)
        if admission.isEmpty { return writer.write(isTCP) }
        writer.write(UInt8(2))
        writer.write(bytes: admission)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        (upstream, client) = (try reader.read(), try reader.read())
        let kind: UInt8 = try reader.read()
        isTCP = kind == 1
        if kind == 2 { admission = try reader.readBytes("admission", limit: Self.maxAdmissionBytes) }
        guard kind < 2 || !admission.isEmpty else { throw .invalid(label: "kind of tunnel", offset: reader.offset - 1) }
    }
}

extension TunnelSequenceOffsets: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(toBackend)
        writer.write(toClient)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        (toBackend, toClient) = (try reader.read(), try reader.read())
    }
}
