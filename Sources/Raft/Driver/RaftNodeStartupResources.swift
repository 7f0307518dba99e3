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
    let storage: NodeStorage<PosixFileSystem>
    let recovered: NodeStorage<PosixFileSystem>.Recovered
    let starts: NodeStartHistory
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
            return try DirectoryLock(inheriting: inherited.lock, directory: options.dataDirectory)
        }
        let owner = NodeStorage<PosixFileSystem>.Owner(
            cluster: options.cluster, node: options.id, newIncarnation: UInt64.random(in: 1...UInt64.max),
            created: WallTime.now().description)
        var recovered = NodeStorage<PosixFileSystem>.Recovered()
        let storage = try mappingError(RaftNodeError.storage) { () throws(StorageError) in
            try NodeStorage.open(options.dataDirectory, disk: disk, owner: owner, into: &recovered)
        }
        if let end = recovered.tornAt {
            Log.warning(
                "raft: \(options.dataDirectory): discarded a torn write at byte \(end) of the newest log segment; "
                    + "it had never been acknowledged")
        }
        let (starts, peerStarts) = try mappingError(RaftNodeError.storage) { () throws(StorageError) in
            (
                try NodeStartHistory.recordStart(
                    .random(in: 1...UInt64.max), isUpgrade: options.inherited != nil, in: options.dataDirectory, disk),
                try PeerStartHistoryFile.load(from: options.dataDirectory, disk)
            )
        }
        let listener = try mappingError(RaftNodeError.system) { () throws(SystemError) in
            if let inherited = options.inherited { return FileDescriptor(owning: inherited.listener) }
            return try listen(on: options.listen)
        }
        guard let address = Socket.localAddress(of: listener.raw) else { throw .system(SystemError("getsockname")) }
        return RaftNodeStartupResources(
            options: options, certificate: certificate, lock: lock, storage: storage, recovered: recovered,
            starts: starts, peerStarts: peerStarts, listener: listener, listenAddress: address)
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
