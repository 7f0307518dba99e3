import Glibc
import Posix
import Synchronization

private let blockSize: UInt16 = 64

/// The first ports of the blocks not yet tried, all below the kernel's ephemeral range. The kernel could give a stopped
/// server's ephemeral port to another socket, and a test that expects a refused connection would then reach another
/// test's server.
private let untriedBlocks = Lock(stride(from: UInt16(10_240), to: 32_768, by: Int(blockSize)).shuffled())
private let reservedPorts = Lock(0..<0 as Range<UInt16>)

/// Returns a port that is not in use. No test process gets it again while this one runs, so a server can stop and
/// restart on it.
package func freePort() -> UInt16 {
    reservedPorts.withLock { ports in
        while true {
            if ports.isEmpty { ports = reserveBlock() }
            if let port = ports.popFirst(), isFree(port) { return port }
        }
    }
}

/// Reserves ports by binding an abstract Unix socket, which stays open until the process exits. Like the ports, its
/// name belongs to the network namespace.
private func reserveBlock() -> Range<UInt16> {
    let reservation = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    while let first = untriedBlocks.withLock({ $0.popLast() }) {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: "\0gwnode-test-ports-\(first)".utf8) }
        let result = withUnsafeBytes(of: address) {
            bind(reservation, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        if result == 0 { return first..<first + blockSize }
    }
    fatalError("all ports for tests are reserved")
}

/// Returns 127.0.0.1 with a port from `freePort`.
package func freeAddress() -> SocketAddress { SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: freePort()) }

/// Probes the port with `bind` only. The probe must not listen, because a process that another test spawns at that
/// moment briefly holds a copy of the socket.
private func isFree(_ port: UInt16) -> Bool {
    let probe = FileDescriptor(owning: socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0))
    try? Socket.set(probe.raw, SOL_SOCKET, SO_REUSEADDR, 1)
    return SocketAddress(ip: IPAddress(v4: 0), port: port).withSockaddr { bind(probe.raw, $0, $1) } == 0
}
