import Glibc
import Posix

/// The two sockets of a tunnel that no worker serves at the moment. The receiver must close them.
///
/// Each socket's `unread` holds all bytes from its peer that the other socket's kernel has not accepted. If the client
/// uses TLS, its session holds those that have already been decrypted or sealed.
package struct MigratedTunnel: Sendable {
    package var origin: TunnelOrigin
    package var client: MigratedConnection
    package var backend: MigratedConnection

    package init(_ origin: TunnelOrigin, client: MigratedConnection, backend: MigratedConnection) {
        self.origin = origin
        self.client = client
        self.backend = backend
    }

    package var flows: [ConnectionRebuildRecord.Flow] { [client.flow, backend.flow] }
    package var descriptors: [Int32] { [client.socket.descriptor, backend.socket.descriptor] }

    /// Resets both ends and closes the sockets.
    package func reset() {
        for descriptor in descriptors {
            Socket.abort(descriptor)
            close(descriptor)
        }
    }

    /// Closes the sockets without telling either end, because another machine may continue the tunnel.
    package func abandon() {
        for descriptor in descriptors {
            TCPRepairSocket.abandon(descriptor)
            close(descriptor)
        }
    }
}

/// Passing tunnels to another process on this machine, along with their descriptors.
extension MigratedTunnel {
    /// The number of tunnels in one datagram, which leaves room for one more descriptor.
    package static let batchSize = (DescriptorChannel.maxDescriptors - 1) / 2
    /// The limit on each socket's `unread`. It is more than a worker buffers for one direction.
    package static let maxUnreadBytes = 4 << 20

    package static func encode(_ tunnels: some Collection<MigratedTunnel>) -> [UInt8] {
        var writer = BinaryWriter()
        for tunnel in tunnels {
            writer.write(tunnel.origin)
            for end in [tunnel.client, tunnel.backend] {
                writer.write(end.flow)
                writer.write(bytes: end.socket.unread)
            }
        }
        let sessions = tunnels.map(\.client.socket.tls)
        if sessions.allSatisfy({ $0 == nil }) { return writer.bytes }
        // The buffer must not grow, because that would leave a copy of the keys in freed memory.
        var whole = BinaryWriter(reserving: sessions.reduce(writer.count) { $0 + 1 + ($1?.encodedSize ?? 0) })
        whole.write(raw: writer.bytes)
        for session in sessions { whole.write(optional: session) }
        return whole.bytes
    }

    /// Pairs the result of `encode` with the tunnels' `descriptors`, and takes ownership of them. If the two do not
    /// match, it resets all connections and returns no tunnel.
    package static func decode(_ bytes: [UInt8], _ descriptors: [Int32]) -> [MigratedTunnel] {
        do throws(BinaryDecodingError) { return try read(bytes, descriptors) } catch {
            Log.error("proxy: cannot read the tunnels of the previous process: \(error)")
            for descriptor in descriptors {
                Socket.abort(descriptor)
                close(descriptor)
            }
            return []
        }
    }

    /// Like `decode`, but never touches the descriptors.
    package static func read(_ bytes: [UInt8], _ descriptors: [Int32]) throws(BinaryDecodingError) -> [MigratedTunnel] {
        var reader = BinaryReader(bytes)
        func readEnd(_ descriptor: Int32) throws(BinaryDecodingError) -> MigratedConnection {
            let flow = try reader.read(ConnectionRebuildRecord.Flow.self)
            let unread = try reader.readBytes("unread bytes", limit: maxUnreadBytes)
            return MigratedConnection(
                DetachedSocket(descriptor: descriptor, unread: unread), local: flow.local, peer: flow.peer)
        }
        guard descriptors.count.isMultiple(of: 2) else { throw .invalid(label: "number of sockets", offset: 0) }
        var tunnels: [MigratedTunnel] = []
        for index in stride(from: 0, to: descriptors.count, by: 2) {
            let origin = try reader.read(TunnelOrigin.self)
            let client = try readEnd(descriptors[index])
            tunnels.append(MigratedTunnel(origin, client: client, backend: try readEnd(descriptors[index + 1])))
        }
        if reader.offset < bytes.count {
            for index in tunnels.indices { tunnels[index].client.socket.tls = try reader.readOptional("TLS session") }
        }
        try reader.finish()
        return tunnels
    }

    /// Like `encode`, but into a `MemoryFile`.
    package static func encodeToFile(_ tunnels: some Collection<MigratedTunnel>) -> FileDescriptor? {
        MemoryFile.containing(encode(tunnels))
    }

    package static func decode(file: consuming FileDescriptor, _ descriptors: [Int32]) -> [MigratedTunnel] {
        MemoryFile.read(file, forSockets: descriptors.count) { decode($0, descriptors) }
    }
}
