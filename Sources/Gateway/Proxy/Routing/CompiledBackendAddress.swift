import Glibc
import HTTP
import Model
import Posix

/// A backend's address as the workers see it. Unlike `BackendAddress`, it is copied without reference counting.
package enum CompiledBackendAddress: Equatable, CustomStringConvertible {
    case tcp(SocketAddress)
    /// An admin port, reached with the rights of the node's user. Only `CompiledBackend.destination(for:)` returns it.
    case adminPort(SocketAddress)
    case unix(CompiledUnixSocket)

    init(_ address: BackendAddress, _ policy: UnixSocketPolicy) {
        switch address {
        case .tcp(let address): self = .tcp(address)
        case .unix(let path): self = .unix(CompiledUnixSocket(path, policy))
        }
    }

    /// The IP address and port, or nil for a Unix socket.
    @inline(__always)
    package var socketAddress: SocketAddress? {
        switch self {
        case .tcp(let address), .adminPort(let address): address
        case .unix: nil
        }
    }

    /// The address as it is configured. Do not use this on the hot path.
    package var configured: BackendAddress {
        switch self {
        case .tcp(let address), .adminPort(let address): .tcp(address)
        case .unix(let socket): .unix(socket.path)
        }
    }

    package var description: String { configured.description }

    /// Starts a non-blocking connect. Once the socket is writable, `Socket.pendingError` returns the result.
    func startConnecting(from source: IPAddress? = nil) throws(SystemError) -> FileDescriptor {
        switch self {
        case .tcp(let address):
            let socket: FileDescriptor = try Socket.startConnecting(to: address, from: source)
            // This also bounds what still reaches a former primary while this node is cut off.
            Socket.limitUnsentBytes(socket.raw)
            return socket
        case .adminPort(let address): return try Socket.startConnecting(to: address, as: .user)
        case .unix(let socket): return try socket.connect()
        }
    }

    /// Returns the failure that the errno of a connect stands for, or nil if this machine ran out of a resource, so
    /// that the backend is not at fault.
    func connectFailure(_ code: Int32) -> PassiveHealthFailure? {
        if case .unix(let socket) = self, let failure = UnixConnectFailure(code: code, at: socket.path) {
            return .unixConnectFailed(failure)
        }
        switch code {
        case EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL: return nil
        case ECONNREFUSED: return .connectRefused
        default: return .connectFailed(errno: code)
        }
    }
}

/// A Unix socket and the policy for connecting to it.
///
/// Connections and access log entries outlive routing tables, so each distinct socket is stored once and never freed.
/// Only a new revision of the gateway file can add one.
package struct CompiledUnixSocket: Equatable, @unchecked Sendable {
    private struct Storage: Hashable {
        let path: UnixSocketPath
        let policy: UnixSocketPolicy
    }

    private static let all = WorkerLock<[Storage: CompiledUnixSocket]>([:])
    private let storage: UnsafePointer<Storage>

    fileprivate init(_ path: UnixSocketPath, _ policy: UnixSocketPolicy) {
        let key = Storage(path: path, policy: policy)
        self = Self.all.withLock { all in
            let socket = all[key] ?? CompiledUnixSocket(allocating: key)
            all[key] = socket
            return socket
        }
    }

    private init(allocating value: Storage) {
        let pointer = UnsafeMutablePointer<Storage>.allocate(capacity: 1)
        pointer.initialize(to: value)
        storage = UnsafePointer(pointer)
    }

    fileprivate var path: UnixSocketPath { storage.pointee.path }

    fileprivate func connect() throws(SystemError) -> FileDescriptor {
        try storage.pointee.policy.connect(to: storage.pointee.path.path)
    }
}

extension HeadWriter {
    mutating func write(backend: CompiledBackendAddress) {
        switch backend {
        case .tcp(let address), .adminPort(let address): write(address)
        case .unix(let socket):
            write("unix:")
            for byte in socket.path.path.utf8 { write(byte) }
        }
    }
}
