import Glibc
import Posix
import Synchronization

/// Below the range from which the kernel draws. It gives the port of a stopped server to the next socket that asks for
/// any, and a test that expects a refusal there would reach the server of another test.
private let unusedPorts = Mutex((10_240..<32_768 as Range<UInt16>).shuffled())

/// A port that nobody listens on. This process is never given it again, so its server may stop and come back.
package func freePort() -> UInt16 {
    unusedPorts.withLock { ports in
        while let port = ports.popLast() {
            if isFree(port) { return port }
        }
        fatalError("this process has used all ports for tests")
    }
}

/// A `freePort` of 127.0.0.1.
package func freeAddress() -> SocketAddress { SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: freePort()) }

/// The probe does not listen: a program that another test starts at that moment has a copy of it for a while.
private func isFree(_ port: UInt16) -> Bool {
    let probe = FileDescriptor(owning: socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0))
    try? Socket.set(probe.raw, SOL_SOCKET, SO_REUSEADDR, 1)
    return SocketAddress(ip: IPAddress(v4: 0), port: port).withSockaddr { bind(probe.raw, $0, $1) } == 0
}
