import CLinux
import Glibc
import Posix
import Raft
import Synchronization
import Testing
import VirtualIP
import Waiting

@Suite struct LoopbackPeerLinkTests {
    private func makeLink(
        _ key: ReleaseNoticeSigningKey, watching peer: ReleaseNoticeSigningKey?,
        deliver: @escaping @Sendable (LoopbackPeerLink.Event) -> Void = { _ in }
    ) throws -> LoopbackPeerLink {
        let lease = LeaderLease(term: Term(4), validUntil: .distantFuture, claimableFrom: .zero)
        let cluster = LoopbackPeerLink.Cluster(
            peers: peer.map { [NodeID(1): $0] } ?? [:], lease: lease)
        return try LoopbackPeerLink(key: key, cluster: { cluster }, deliver: deliver)
    }

    private func listen(through link: LoopbackPeerLink) throws -> SocketAddress {
        let socket = try Socket.listen(on: SocketAddress("127.0.0.100:0")!).take()
        let endpoint = try #require(Socket.localAddress(of: socket))
        link.hold(endpoint, on: [socket])
        return endpoint
    }

    private func takeOver(_ endpoint: SocketAddress, through link: LoopbackPeerLink) throws -> FileDescriptor {
        FileDescriptor(owning: try #require(eventually { link.takeOver(endpoint, workers: 1).first }))
    }

    @Test func theNextHolderAcceptsAClientThatArrivedBeforeIt() throws {
        let key = ReleaseNoticeSigningKey.random()
        let holder = try makeLink(key, watching: nil)
        let events = Lock<[LoopbackPeerLink.Event]>([])
        let next = try makeLink(.random(), watching: key) { event in events.withLock { $0.append(event) } }
        defer { next.stop() }
        let endpoint = try listen(through: holder)
        let client = try Socket.startConnecting(to: endpoint)
        let listener = try takeOver(endpoint, through: next)
        holder.stop()
        var entry = pollfd(fd: listener.raw, events: Int16(POLLIN), revents: 0)
        #expect(poll(&entry, 1, 60_000) == 1 && Int32(entry.revents) == POLLIN)
        _ = consume client

        // An orderly end, as in an upgrade, is noticed but proves no death.
        let isForgotten = eventually { () -> Bool? in
            let descriptors = next.takeOver(endpoint, workers: 1)
            for descriptor in descriptors { close(descriptor) }
            return descriptors.isEmpty ? true : nil
        }
        #expect(isForgotten == true && events.withLock { $0.isEmpty })
    }

    @Test func socketsThatNobodyTakesOverStopListening() throws {
        let key = ReleaseNoticeSigningKey.random()
        let holder = try makeLink(key, watching: nil)
        let other = try makeLink(.random(), watching: key)
        defer { for link in [holder, other] { link.stop() } }
        let endpoint = try listen(through: holder)
        let duplicate = try takeOver(endpoint, through: other).take()
        defer { close(duplicate) }
        #expect(holder.leave(endpoint))
        #expect(eventually { Socket.isListening(duplicate) ? nil : true } == true)
    }

    @Test func aHolderLearnsThatItsSocketsWereShutDown() throws {
        let holder = try makeLink(.random(), watching: nil)
        defer { holder.stop() }
        let endpoint = try listen(through: holder)
        let duplicate = try takeOver(endpoint, through: holder)
        shutdown(duplicate.raw, Int32(SHUT_RDWR))
        #expect(eventually { holder.takeLost().first } == endpoint)
        #expect(!holder.leave(endpoint), "no other node could take them over")
    }
}
