import CLinux
import Glibc

/// Limits the Unix sockets that a process connects to on behalf of others.
///
/// The limits apply to the file that a path leads to, on every connect, because whoever can write to a socket's
/// directory can replace the socket with a link at any time.
public struct UnixSocketPolicy: Hashable, Sendable {
    /// The directories below which sockets must lie, or nil if they may lie anywhere.
    public let roots: [String]?
    /// The paths of the sockets that are refused under any name.
    public let forbidden: [String]

    public init(roots: [String]? = nil, forbidden: [String] = []) {
        self.roots = roots
        self.forbidden = forbidden
    }

    public static let unrestricted = UnixSocketPolicy()

    /// The error codes for refused sockets. There are no errno values for them, so they reuse two that neither open(2)
    /// nor connect(2) returns.
    public static let outsideRoots = ENOANO
    public static let forbiddenSocket = EBADSLT

    /// Returns a mode with which every policy refuses a socket, also in processes that do not know its path.
    ///
    /// Linux ignores the sticky and execute bits of a socket. The sticky bit alone would not do as a mark, because
    /// `chmod -R 1777` sets it on other programs' sockets.
    public static func forbidding(mode: mode_t) -> mode_t { mode & ~S_IXOTH | S_ISVTX }

    /// Connects to a socket without blocking or allocating. Unlike with TCP, the result is known at once: a full listen
    /// backlog throws EAGAIN.
    public func connect(to path: String) throws(SystemError) -> FileDescriptor {
        let file = try openSocketFile(path)
        let socket = try Socket.open(family: AF_UNIX)
        // The connect goes through the descriptor, so that it reaches the very file that was checked.
        let code = Self.withProcAddress(of: file) { address in
            address.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(socket.raw, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0 ? 0 : errno
            }
        }
        guard code == 0 else { throw SystemError("connect to", path, code: code) }
        return socket
    }

    /// Returns the error code with which the policy refuses `path`, or nil if it does not. A path that leads to no
    /// socket yet is judged by its spelling.
    public func refusal(of path: String) -> Int32? {
        do throws(SystemError) {
            try FileDeadline.run(on: path) { () throws(SystemError) in _ = try openSocketFile(path) }
            return nil
        } catch {
            if error.code == Self.outsideRoots || error.code == Self.forbiddenSocket { return error.code }
        }
        if forbidden.contains(path) { return Self.forbiddenSocket }
        return roots?.contains { Self.isBelow($0.utf8, path.utf8) } == false ? Self.outsideRoots : nil
    }

    private func openSocketFile(_ path: String) throws(SystemError) -> FileDescriptor {
        let file = try Self.locate(path)
        var status = stat()
        guard fstat(file.raw, &status) == 0 else { throw SystemError("connect to", path) }
        for ownPath in forbidden {
            var own = stat()
            if ownPath.withCString({ stat($0, &own) }) == 0, own.st_dev == status.st_dev, own.st_ino == status.st_ino {
                throw SystemError("connect to", path, code: Self.forbiddenSocket)
            }
        }
        guard try isBelowRoots(file) else { throw SystemError("connect to", path, code: Self.outsideRoots) }
        guard status.st_mode & S_IFMT == S_IFSOCK else { throw SystemError("connect to", path, code: ENOTSOCK) }
        guard status.st_mode != Self.forbidding(mode: status.st_mode) else {
            throw SystemError("connect to", path, code: Self.forbiddenSocket)
        }
        return file
    }

    private func isBelowRoots(_ file: borrowing FileDescriptor) throws(SystemError) -> Bool {
        guard let roots else { return true }
        if Self.withRealPath(of: file, { path in roots.contains { Self.isBelow($0.utf8, path) } }) { return true }
        // A root may itself lead through a link, as /var/run does.
        for root in roots {
            let directory: FileDescriptor
            do throws(SystemError) { directory = try Self.locate(root) } catch {
                if error.code == EMFILE || error.code == ENFILE || error.code == ENOMEM { throw error }
                continue
            }
            let isBelow = Self.withRealPath(of: directory) { root in
                Self.withRealPath(of: file) { Self.isBelow(root, $0) }
            }
            if isBelow { return true }
        }
        return false
    }

    private static func isBelow(_ root: some Collection<UInt8>, _ path: some Collection<UInt8>) -> Bool {
        let slash = UInt8(ascii: "/")
        guard !root.isEmpty, path.starts(with: root) else { return false }
        return root.dropFirst(root.count - 1).first == slash || path.dropFirst(root.count).first == slash
    }

    /// Returns a descriptor that identifies the file at `path` without opening the file itself.
    private static func locate(_ path: String) throws(SystemError) -> FileDescriptor {
        let raw = path.withCString { open($0, clinux_o_path | O_CLOEXEC) }
        guard raw >= 0 else { throw SystemError("connect to", path) }
        return FileDescriptor(owning: raw)
    }

    /// Calls `body` with the file's path without links. The path is empty if it is unknown or too long.
    private static func withRealPath(of file: borrowing FileDescriptor, _ body: (UnsafeRawBufferPointer) -> Bool)
        -> Bool
    {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 1024) { buffer in
            let count = withProcAddress(of: file) { address in
                let link = UnsafeRawPointer(address) + MemoryLayout<sa_family_t>.size
                return readlink(link.assumingMemoryBound(to: CChar.self), buffer.baseAddress!, buffer.count)
            }
            return body(UnsafeRawBufferPointer(start: buffer.baseAddress, count: 0..<buffer.count ~= count ? count : 0))
        }
    }

    /// Calls `body` with the address `/proc/self/fd/N`.
    private static func withProcAddress<Result>(
        of file: borrowing FileDescriptor, _ body: (UnsafePointer<sockaddr_un>) -> Result
    ) -> Result {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let number = file.raw
        withUnsafeMutableBytes(of: &address.sun_path) { path in
            let directory: StaticString = "/proc/self/fd/"
            var end = directory.utf8CodeUnitCount
            path.copyMemory(from: UnsafeRawBufferPointer(start: directory.utf8Start, count: end))
            var place: Int32 = 1
            while number / place >= 10 { place *= 10 }
            while place > 0 {
                path[end] = UInt8(ascii: "0") + UInt8(number / place % 10)
                (end, place) = (end + 1, place / 10)
            }
        }
        return withUnsafePointer(to: &address, body)
    }
}
