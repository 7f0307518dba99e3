import Glibc

/// A Unix socket address in the abstract namespace (unix(7)). It has no file, and the name is released when the socket
/// bound to it is closed.
public struct AbstractUnixAddress {
    private let name: String

    /// - Parameter name: The address, at most 107 bytes long.
    public init(_ name: String) { self.name = name }

    public func withSockaddr<Result>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> Result) -> Result {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let bytes = [0] + Array(name.utf8)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + bytes.count)
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, length) }
        }
    }
}
