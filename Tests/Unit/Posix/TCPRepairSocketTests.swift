import CLinux
import Glibc
import Posix
import Testing

/// Captures loopback connections with TCP_REPAIR and restores them in new sockets.
@Suite(.enabled(if: TCPRepairSocket.unavailabilityReason() == nil, "needs CAP_NET_ADMIN"))
struct TCPRepairSocketTests {
    @Test(arguments: ["127.0.0.1:0", "[::1]:0"])
    func restoredSocketKeepsUnreadBytesAndWorksBothWays(address: String) throws {
        let pair = try ConnectedPair(on: #require(SocketAddress(address)))
        try pair.client.send("unread")
        try pair.waitForInput(6)
        var image = try image(of: pair)
        #expect(image.unread == Array("unread".utf8))
        image.prependUnread(Array("taken and ".utf8))
        let restored = try TCPRepairSocket(restoring: image).resume()
        #expect(try restored.receive(16) == "taken and unread")
        try restored.send("answer")
        #expect(try pair.client.receive(6) == "answer")
        try pair.client.send("next")
        #expect(try restored.receive(4) == "next")
    }

    @Test func unacknowledgedBytesAreRetransmitted() throws {
        let pair = try ConnectedPair(on: #require(SocketAddress("127.0.0.1:0")))
        var image = try image(of: pair)
        // Pretend that these bytes were written: the first six were lost in transit, and the last six were never sent.
        image.unacknowledged = Array("lost, unsent".utf8)
        image.unsentCount = 6
        let restored = try TCPRepairSocket(restoring: image).resume()
        #expect(try pair.client.receive(12) == "lost, unsent")
        try pair.client.send("heard")
        #expect(try restored.receive(5) == "heard")
    }

    @Test func capturedConnectionResumesInPlace() throws {
        let pair = try ConnectedPair(on: #require(SocketAddress("127.0.0.1:0")))
        let resumed = try TCPRepairSocket(capturing: pair.takeServer()).resume()
        try pair.client.send("still there?")
        #expect(try resumed.receive(12) == "still there?")
    }

    /// Otherwise the kernel would scale the windows it advertises, and the peer would only send a few bytes at a time.
    @Test func windowScalingStaysOffIfNotNegotiated() throws {
        let pair = try ConnectedPair(on: #require(SocketAddress("127.0.0.1:0")))
        var image = try image(of: pair)
        image.options.windowScales = nil
        let restored = try TCPRepairSocket(restoring: image).resume()
        let scales = try TCPRepairSocket(capturing: restored).image.options.windowScales
        #expect(scales == TCPConnectionImage.WindowScales(sending: 0, receiving: 0))
        withExtendedLifetime(pair) {}
    }

    private func tcpInfo(_ descriptor: borrowing FileDescriptor) throws -> tcp_info {
        var info = tcp_info()
        var length = socklen_t(MemoryLayout<tcp_info>.size)
        try #require(getsockopt(descriptor.raw, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0)
        return info
    }

    /// Otherwise segments would stay small for the rest of the connection.
    @Test(arguments: ["127.0.0.1:0", "[::1]:0"])
    func maximumSegmentSizeIsPreserved(address: String) throws {
        let pair = try ConnectedPair(on: #require(SocketAddress(address)))
        var image = try image(of: pair)
        image.options.maximumSegmentSize = 1460
        let restored = try TCPRepairSocket(restoring: image).resume()
        let bytes = try tcpInfo(restored).tcpi_snd_mss
        #expect(1440...1460 ~= bytes, "\(bytes) bytes")
        withExtendedLifetime(pair) {}
    }

    /// A clock of microseconds would be far ahead of the next holder's, and wrap around in an idle connection.
    @Test(arguments: [1000, 1001, UInt32.max])
    func timestampsCountMilliseconds(timestamp: UInt32) throws {
        let pair = try ConnectedPair(on: #require(SocketAddress("127.0.0.1:0")))
        var image = try image(of: pair)
        image.options.timestamp = timestamp
        let restored = try TCPRepairSocket(restoring: image).resume()
        let microsecondsOption: UInt8 = 64
        #expect(try tcpInfo(restored).tcpi_options & microsecondsOption == 0)
        withExtendedLifetime(pair) {}
    }

    @Test func connectionClosedByTheClientCannotBeCaptured() throws {
        let pair = try ConnectedPair(on: #require(SocketAddress("127.0.0.1:0")))
        shutdown(pair.client.raw, Int32(SHUT_WR))
        try pair.waitForInput(0)
        #expect(throws: SystemError.self) { _ = try TCPRepairSocket(capturing: pair.takeServer()) }
    }

    @Test(arguments: ["127.0.0.1:0", "[::1]:0"])
    func readingSequenceStateDoesNotDisturbTheConnection(address: String) throws {
        let pair = try ConnectedPair(on: #require(SocketAddress(address)))
        let server = pair.borrowedServer
        let first = try TCPRepairSocket.sequenceState(of: server)
        try pair.client.send("four")
        try pair.waitForInput(4)
        var idleState = clinux_tcp_idle_info()
        #expect(!clinux_tcp_is_idle(server, &idleState), "four bytes wait to be read")
        var bytes = [UInt8](repeating: 0, count: 4)
        #expect(recv(server, &bytes, 4, 0) == 4)
        #expect(send(server, "answer", 6, 0) == 6)
        #expect(try pair.client.receive(6) == "answer")
        let deadline = Instant.now() + .seconds(20)
        while !clinux_tcp_is_idle(server, &idleState), Instant.now() < deadline {}
        #expect(idleState.sent == 6 && idleState.received == 4)
        let second = try TCPRepairSocket.sequenceState(of: server)
        #expect(second.send == first.send &+ 6 && second.receive == first.receive &+ 4)
        let image = try image(of: pair)
        #expect(image.sendSequence == second.send && image.receiveSequence == second.receive)
        #expect(image.options.maximumSegmentSize == second.maximumSegmentSize)
    }

    @Test func abandoningSendsNothingToThePeer() throws {
        let pair = try ConnectedPair(on: #require(SocketAddress("127.0.0.1:0")))
        let descriptor = pair.takeServer()
        TCPRepairSocket.abandon(descriptor.raw)
        #expect(Socket.peerAddress(of: descriptor.raw) == nil, "another may have its numbers now")
        close(descriptor.take())
        var pollFD = pollfd(fd: pair.client.raw, events: Int16(POLLIN), revents: 0)
        #expect(poll(&pollFD, 1, 50) == 0)
        withExtendedLifetime(pair) {}
    }

    @Test func abandonedConnectionCanBeRestoredDespiteDuplicateDescriptors() throws {
        let pair = try ConnectedPair(on: #require(SocketAddress("127.0.0.1:0")))
        let descriptor = pair.takeServer()
        let other = FileDescriptor(owning: dup(descriptor.raw))
        let captured = try TCPRepairSocket(capturing: descriptor)
        captured.abandon()
        let restored = try TCPRepairSocket(restoring: captured.image).resume()
        try pair.client.send("still there?")
        #expect(try restored.receive(12) == "still there?")
        #expect(other.raw >= 0)
    }

    @Test func othersCanListenOnThePortOfARestoredConnection() throws {
        let pair = try ConnectedPair(on: #require(SocketAddress("127.0.0.1:0")))
        let image = try image(of: pair)
        let restored = try TCPRepairSocket(restoring: image).resume()
        let listener = try Socket.listen(on: image.local, options: .reusePort)
        #expect(Socket.localAddress(of: listener.raw) == image.local)
        #expect(Socket.peerAddress(of: restored.raw) == image.peer)
        withExtendedLifetime(pair) {}
    }
}

/// Captures the server side of the connection and closes its socket without notifying the peer.
private func image(of pair: ConnectedPair) throws -> TCPConnectionImage {
    try TCPRepairSocket(capturing: pair.takeServer()).image
}

private final class ConnectedPair {
    let client: FileDescriptor
    private let listener: FileDescriptor
    private let server: Int32
    var borrowedServer: Int32 { server }

    init(on address: SocketAddress) throws {
        listener = try Socket.listen(on: address, options: .reusePort)
        let bound = try #require(Socket.localAddress(of: listener.raw))
        client = try Socket.startConnecting(to: bound)
        try client.wait(POLLOUT)
        try listener.wait(POLLIN)
        var peer = bound
        server = try #require(try Socket.accept(from: listener.raw, peer: &peer)?.take())
    }

    /// Transfers ownership of the server's descriptor. Call it only once.
    func takeServer() -> FileDescriptor { FileDescriptor(owning: server) }

    /// Waits until the server's socket has `count` bytes to read, or end of file if `count` is 0.
    func waitForInput(_ count: Int32) throws {
        var pollFD = pollfd(fd: server, events: Int16(POLLIN), revents: 0)
        try #require(poll(&pollFD, 1, 20_000) == 1)
        var bytes = [UInt8](repeating: 0, count: 64)
        let flags = Int32(MSG_PEEK) | (count > 0 ? 0 : Int32(MSG_DONTWAIT))
        try #require(recv(server, &bytes, Int(count), flags) == Int(count))
    }
}

extension FileDescriptor {
    fileprivate func wait(_ events: Int32) throws {
        var pollFD = pollfd(fd: raw, events: Int16(events), revents: 0)
        try #require(poll(&pollFD, 1, 20_000) == 1)
    }

    fileprivate func send(_ text: String) throws {
        let bytes = Array(text.utf8)
        try #require(Glibc.send(raw, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count)
    }

    fileprivate func receive(_ count: Int) throws -> String {
        var received: [UInt8] = []
        while received.count < count {
            try wait(POLLIN)
            var bytes = [UInt8](repeating: 0, count: count - received.count)
            let byteCount = recv(raw, &bytes, bytes.count, 0)
            try #require(byteCount > 0)
            received += bytes[..<byteCount]
        }
        return String(decoding: received, as: UTF8.self)
    }
}
