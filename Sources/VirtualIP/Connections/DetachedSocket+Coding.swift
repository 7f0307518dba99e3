import Glibc
import Posix

/// Passing TLS connections that are between requests to another process on this machine, along with their descriptors.
extension DetachedSocket {
    /// The number of sockets in one datagram, which leaves room for one more descriptor.
    package static let batchSize = DescriptorChannel.maxDescriptors - 1

    package static func encodeToFile(_ sockets: some Collection<DetachedSocket>) -> FileDescriptor? {
        MemoryFile.containing(encode(sockets))
    }

    private static func encode(_ sockets: some Collection<DetachedSocket>) -> [UInt8] {
        // The buffer must not grow, because that would leave a copy of the keys in freed memory.
        var writer = BinaryWriter(
            reserving: sockets.reduce(0) { $0 + 5 + $1.unread.count + ($1.tls?.encodedSize ?? 0) })
        for socket in sockets {
            writer.write(bytes: socket.unread)
            writer.write(optional: socket.tls)
        }
        return writer.bytes
    }

    /// Pairs the result of `encodeToFile` with the sockets' `descriptors`, and takes ownership of them. If the two do
    /// not match, it resets all connections and returns none.
    package static func decode(file: consuming FileDescriptor, _ descriptors: [Int32]) -> [DetachedSocket] {
        MemoryFile.read(file, forSockets: descriptors.count) { decode($0, descriptors) }
    }

    private static func decode(_ bytes: [UInt8], _ descriptors: [Int32]) -> [DetachedSocket] {
        var reader = BinaryReader(bytes)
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
