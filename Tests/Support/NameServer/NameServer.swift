import CLinux
import Glibc
import Ports
import Posix
import Synchronization

/// A DNS server on loopback, for UDP and TCP, whose zone a test can change.
package final class NameServer: Sendable {
    package let address: SocketAddress
    private let zone: Lock<Zone>
    private let queries = Lock(0)
    private let wake: WakeEvent
    private let thread = Lock<Thread?>(nil)

    package init(_ zone: Zone = Zone(), at address: SocketAddress = freeAddress()) throws {
        self.address = address
        self.zone = Lock(zone)
        wake = try WakeEvent()
        let stream = try Socket.listen(on: address).take()
        let datagrams = socket(AF_INET, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard address.withSockaddr({ bind(datagrams, $0, $1) }) == 0 else { throw SystemError("bind", "\(address)") }
        let started = try Thread(name: "name-server") { [self] in serve(stream, datagrams) }
        thread.withLock { $0 = started }
    }

    package func change(_ body: (inout Zone) -> Void) { zone.withLock { body(&$0) } }

    /// The number of queries received so far.
    package var queryCount: Int { queries.withLock { $0 } }

    /// Stops the server and closes its port.
    package func stop() {
        wake.signal()
        thread.withLock { thread in
            thread?.join()
            thread = nil
        }
    }

    private func serve(_ stream: Int32, _ datagrams: Int32) {
        defer {
            close(stream)
            close(datagrams)
        }
        var buffer = [UInt8](repeating: 0, count: 4096)
        while true {
            var ready = [stream, datagrams, wake.raw].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
            _ = poll(&ready, nfds_t(ready.count), -1)
            if ready[2].revents != 0 { return }
            if ready[0].revents != 0 { serveStream(stream) }
            guard ready[1].revents != 0 else { continue }
            var peer = sockaddr_storage()
            var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
            withUnsafeMutablePointer(to: &peer) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                    let count = recvfrom(datagrams, &buffer, buffer.count, 0, address, &length)
                    guard count > 0, let response = makeResponse(Array(buffer[..<count]), overTCP: false) else {
                        return
                    }
                    _ = sendto(datagrams, response, response.count, 0, address, length)
                }
            }
        }
    }

    private func serveStream(_ listener: Int32) {
        let connection = accept(listener, nil, nil)
        guard connection >= 0 else { return }
        defer { close(connection) }
        var buffer = [UInt8](repeating: 0, count: 4096)
        var query: [UInt8] = []
        while query.count < 2 || query.count < 2 + Int(query[0]) << 8 + Int(query[1]) {
            let count = recv(connection, &buffer, buffer.count, 0)
            if count <= 0 { return }
            query += buffer[..<count]
        }
        guard let response = makeResponse(Array(query[2...]), overTCP: true) else { return }
        let message = [UInt8(response.count >> 8), UInt8(truncatingIfNeeded: response.count)] + response
        _ = send(connection, message, message.count, Int32(MSG_NOSIGNAL))
    }

    private func makeResponse(_ query: [UInt8], overTCP: Bool) -> [UInt8]? {
        queries.withLock { $0 += 1 }
        return zone.withLock { $0.answer(query, overTCP: overTCP) }
    }
}
