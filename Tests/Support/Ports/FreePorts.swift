import Glibc
import Posix
import Synchronization

/// The ports not yet handed out, all below the kernel's ephemeral range. The kernel could give a stopped server's
/// ephemeral port to another socket, and a test that expects a refused connection would then reach another test's
/// server.
private let unusedPorts = Lock((10_240..<32_768 as Range<UInt16>).shuffled())

/// Returns a port that is not in use. This process never gets the same port twice, so a server can stop and restart on
/// it.
package func freePort() -> UInt16 {
    unusedPorts.withLock { ports in
        while let port = ports.popLast() {
            if isFree(port) { return port }
        }
        fatalError("this process has used all ports for tests")
    }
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
