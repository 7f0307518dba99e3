import CLinux
import Glibc
import Posix

/// Tests whether TCP ports respond, without making a connection that their server would accept: the last ACK of the
/// handshake is delayed, and a reset replaces it.
package enum TCPPortProbe {
    /// Returns the errno of each endpoint that did not respond with a SYN-ACK. Returns nil if `interruption` became
    /// readable first.
    package static func failures(
        of endpoints: [SocketAddress], within timeout: Nanoseconds, interruption: Int32 = -1
    ) -> [SocketAddress: Int32]? {
        var failures: [SocketAddress: Int32] = [:]
        var pending: [(endpoint: SocketAddress, socket: Int32)] = []
        defer { for (_, socket) in pending { close(socket) } }
        for endpoint in endpoints {
            let type = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
            let raw = socket(endpoint.family, type, 0)
            guard raw >= 0 else { continue }
            try? Socket.set(raw, Int32(IPPROTO_TCP), TCP_DEFER_ACCEPT, 1)
            Socket.resetOnClose(raw)
            if endpoint.withSockaddr({ connect(raw, $0, $1) }) == 0 || errno == EINPROGRESS {
                pending.append((endpoint, raw))
            } else {
                failures[endpoint] = errno
                close(raw)
            }
        }
        let deadline = Instant.now() + timeout
        while !pending.isEmpty, Instant.now() < deadline {
            let ready = Poll.wait(for: pending.map { ($0.socket, .write) } + [(interruption, .read)], until: deadline)
            if !ready[pending.count].isEmpty { return nil }
            for index in pending.indices.reversed() where !ready[index].isEmpty {
                let (endpoint, socket) = pending.remove(at: index)
                if case let code = Socket.pendingError(socket), code != 0 { failures[endpoint] = code }
                close(socket)
            }
        }
        for (endpoint, _) in pending { failures[endpoint] = ETIMEDOUT }
        return failures
    }
}
