import Glibc
import Posix

/// Passing TLS connections that are between requests to another process on this machine, along with their descriptors.
extension DetachedSocket {
    /// The number of sockets in one datagram, which leaves room for one more descriptor.
    package static let batchSize = DescriptorChannel.maxDescriptors - 1

    package static func encodeToFile(_ sockets: some Collection<DetachedSocket>) -> FileDescriptor? {
        var writer = BinaryWriter()
        for socket in sockets {
            writer.write(bytes: socket.unread)
            writer.write(optional: socket.tls)
        }
        return MemoryFile.containing(writer.bytes)
    }

    /// Pairs the result of `encodeToFile` with the sockets' `descriptors`, and takes ownership of them. If the two do
    /// not match, it resets all connections and returns none.
    package static func decode(file: consuming FileDescriptor, _ descriptors: [Int32]) -> [DetachedSocket] {
        var reader = BinaryReader(MemoryFile.contents(of: file, forSockets: descriptors.count))
        do throws(BinaryDecodingError) {
            var sockets: [DetachedSocket] = []
            for descriptor in descriptors {
                let unread = try reader.readBytes("unread bytes", limit: MigratedTunnel.maxUnreadBytes)
                sockets.append(DetachedSocket(descriptor: descriptor, unread: unread))
                sockets[sockets.count - 1].tls = try reader.readOptional("TLS session")
            }
            try reader.finish()
            return sockets
        } catch {
            Log.error("proxy: cannot read the TLS connections of the previous process: \(error)")
            for descriptor in descriptors {
                Socket.abort(descriptor)
                close(descriptor)
            }
            return []
        }
    }
}
