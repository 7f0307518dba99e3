import CLinux
import Glibc
import Posix

/// A lock that one process per network namespace can hold, implemented by binding an abstract Unix socket. The kernel
/// releases it when its last descriptor closes, however the owner exits. Other processes identify the owner by
/// connecting.
///
/// Any user can bind an abstract address, so an owner that may not manage addresses (see `AbstractSocketLockOwner`) delays others
/// only until their timeout. The lock is then bound with a random suffix, and owner lookups check both names.
struct AbstractSocketLock: ~Copyable {
    /// The listen backlog of the lock's socket. Other processes connect to it to learn who owns the lock, and once it
    /// is full they fail until `drainOwnerQueries` runs.
    private static let listenBacklog: Int32 = 4096
    /// How long a terminated process may take to release the lock.
    static let defaultTimeout = Nanoseconds.seconds(2)
    private static let retryMilliseconds: ClosedRange<UInt64> = 3...7
    /// Separates the lock's name from a random suffix. Interface names cannot contain this character.
    private static let separator = ":"

    private let descriptor: FileDescriptor

    /// Tries once to acquire the lock `name`. Returns nil if another process holds it. With `bypassingUntrusted`, an
    /// owner without the privileges to manage addresses is ignored, and a suffixed name is bound instead.
    init?(_ name: String, bypassingUntrusted bypassesUntrusted: Bool = false) {
        var fullName = name
        var acquired = Self.socket(boundTo: fullName)
        if acquired == nil, bypassesUntrusted, Self.owner(of: name) == nil {
            fullName = Self.variant(of: name)
            acquired = Self.socket(boundTo: fullName)
        }
        guard let socket = acquired.take(), listen(socket.raw, Self.listenBacklog) == 0 else { return nil }
        // Look for other owners of the lock under a different random suffix. If two processes bind such variants at the
        // same time, at least one of them sees the other here.
        let others = Self.variants(of: name).filter { $0 != fullName }
        if others.contains(where: { Self.owner(ofExactly: $0) != nil }) { return nil }
        descriptor = socket
    }

    /// Acquires the lock, waiting for an owner that is about to exit. Returns nil if a process with the privileges to
    /// manage addresses still holds it after `timeout`.
    init?(_ name: String, timeout: Nanoseconds) {
        let deadline = Instant.now() + timeout
        while true {
            let hasTimedOut = Instant.now() > deadline
            if let acquired = AbstractSocketLock(name, bypassingUntrusted: hasTimedOut) {
                self = acquired
                return
            }
            if hasTimedOut { return nil }
            sleep(for: .milliseconds(.random(in: Self.retryMilliseconds)))
        }
    }

    /// Adopts a lock that another process passed on. Calling listen(2) again makes this process the owner that others
    /// see.
    init(adopting raw: Int32) {
        descriptor = FileDescriptor(owning: raw)
        _ = listen(raw, Self.listenBacklog)
    }

    var raw: Int32 { descriptor.raw }

    /// Accepts and closes the connections of processes that queried the owner, which frees the listen backlog.
    borrowing func drainOwnerQueries() {
        while true {
            let raw = clinux_accept(descriptor.raw, nil, nil)
            if raw < 0 { return }
            close(raw)
        }
    }

    /// Returns the process that holds the lock `name`, or nil if the lock is free or its owner lacks the privileges to
    /// manage addresses.
    static func owner(of name: String) -> AbstractSocketLockOwner? {
        owner(ofExactly: name) ?? variants(of: name).lazy.compactMap { owner(ofExactly: $0) }.first
    }

    private static func owner(ofExactly name: String) -> AbstractSocketLockOwner? {
        guard let socket = socket(), AbstractUnixAddress(name).withSockaddr({ connect(socket.raw, $0, $1) }) == 0,
            let owner = AbstractSocketLockOwner(ofPeer: socket.raw), owner.mayManageAddresses
        else { return nil }
        return owner
    }

    /// Returns the abstract socket name `name` with a random suffix, for use when an untrusted process has bound `name`
    /// itself.
    static func variant(of name: String) -> String {
        "\(name)\(separator)\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    }

    /// Returns the suffixed variants of `name` that any process has currently bound, according to /proc/self/net/unix.
    static func variants(of name: String) -> [String] {
        guard let table = try? readFile("/proc/self/net/unix", limit: 64 << 20) else { return [] }
        let prefix = Array("@\(name)\(separator)".utf8)
        return table.split(separator: UInt8(ascii: "\n")).compactMap { line in
            guard let path = line.split(separator: UInt8(ascii: " ")).last, path.starts(with: prefix),
                path.count <= UnixSocket.maxPathLength
            else { return nil }
            return String(decoding: path.dropFirst(), as: UTF8.self)
        }
    }

    private static func socket(boundTo name: String) -> FileDescriptor? {
        guard let socket = socket(), AbstractUnixAddress(name).withSockaddr({ bind(socket.raw, $0, $1) }) == 0 else {
            return nil
        }
        return socket
    }

    private static func socket() -> FileDescriptor? {
        let type = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let raw = Glibc.socket(AF_UNIX, type, 0)
        return raw >= 0 ? FileDescriptor(owning: raw) : nil
    }
}
