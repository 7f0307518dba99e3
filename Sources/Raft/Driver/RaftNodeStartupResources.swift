import Glibc
import Posix
import TLS

/// The storage, directory lock, listening socket and certificate that a `RaftNode` acquires when it is created and
/// passes to its consensus thread when it starts.
struct RaftNodeStartupResources: ~Copyable, Sendable {
    let options: RaftNodeOptions
    /// The node's TLS certificate. It is loaded up front so that errors are reported early. Only the consensus thread
    /// uses it.
    nonisolated(unsafe) let certificate: NodeCertificate?
    let lock: DirectoryLock
    /// Nil in an upgrade, which inherits the lock from a process that is still alive.
    let lockedAt: Instant?
    let data: OpenedDataDirectory
    let peerStarts: PeerStartHistoryFile
    let listener: FileDescriptor
    let listenAddress: SocketAddress

    static func open(_ options: RaftNodeOptions) throws(RaftNodeError) -> RaftNodeStartupResources {
        try mappingError(RaftNodeError.timing) { () throws(RaftTiming.ValidationError) in try options.timing.validate()
        }
        let disk = PosixFileSystem()
        try mappingError(RaftNodeError.system) { () throws(SystemError) in
            try disk.createDirectory(options.dataDirectory)
            disk.ensureSpareFile(in: options.dataDirectory, mayCreate: false)
        }
        let certificate = try mappingError(RaftNodeError.certificate) { () throws(TLSError) in
            try options.certificate.map { files throws(TLSError) in
                try NodeCertificate(
                    files, name: CertificateNodeName(cluster: options.cluster, node: options.id.number), at: .now())
            }
        }
        let lock = try mappingError(RaftNodeError.storage) { () throws(StorageError) in
            guard let inherited = options.inherited else { return try DirectoryLock(directory: options.dataDirectory) }
            return DirectoryLock(inheriting: inherited.lock, directory: options.dataDirectory)
        }
        let lockedAt: Instant? = options.inherited == nil ? .now() : nil
        let data = try mappingError(RaftNodeError.storage) { () throws(StorageError) in
            try OpenedDataDirectory.open(options, disk)
        }
        let peerStarts = try mappingError(RaftNodeError.storage) { () throws(StorageError) in
            try PeerStartHistoryFile.load(from: options.dataDirectory, disk)
        }
        let listener = try mappingError(RaftNodeError.system) { () throws(SystemError) in
            if let inherited = options.inherited { return FileDescriptor(owning: inherited.listener) }
            return try listen(on: options.listen)
        }
        guard let address = Socket.localAddress(of: listener.raw) else { throw .system(SystemError("getsockname")) }
        return RaftNodeStartupResources(
            options: options, certificate: certificate, lock: lock, lockedAt: lockedAt, data: data,
            peerStarts: peerStarts,
            listener: listener, listenAddress: address)
    }

    /// Listens on `address`. The IPv4 wildcard is widened to both address families, because a peer's host name may
    /// resolve to either.
    private static func listen(on address: SocketAddress) throws(SystemError) -> FileDescriptor {
        guard address.ip == IPAddress(v4: 0) else { return try Socket.listen(on: address) }
        do throws(SystemError) {
            return try Socket.listen(on: SocketAddress(ip: IPAddress(high: 0, low: 0), port: address.port))
        } catch {
            // If no dual-stack listener was opened, use the configured address, so that an error such as a port in use
            // mentions that address.
            return try Socket.listen(on: address)
        }
    }

    private static func mappingError<Value: ~Copyable, Failure: Error>(
        _ transform: (Failure) -> RaftNodeError, _ body: () throws(Failure) -> Value
    ) throws(RaftNodeError) -> Value {
        do throws(Failure) { return try body() } catch { throw transform(error) }
    }
}
