import CLinux
import Glibc
import Ports
import Posix
import Raft
import TLS
import Testing

/// Tests transports over loopback. Each has its own poller, and the test drives their turns.
@Suite(.serialized, .timeLimit(.minutes(20)))
struct PeerTransportTests {
    final class TransportNode {
        let id: NodeID
        let poller: SharedPoller
        let transport: PeerTransport
        let address: SocketAddress
        var events: [PeerTransport.Event] = []

        init(
            _ id: UInt64, cluster: String = "test", incarnation: UInt64? = nil,
            registry: PeerIncarnationFile = PeerIncarnationFile(),
            certificate: NodeCertificate? = nil, policy: PeerPolicy = PeerPolicy(),
            starts: NodeStartHistory = NodeStartHistory(),
            at address: SocketAddress = freeAddress()
        ) throws {
            self.id = NodeID(id)
            poller = try SharedPoller()
            let listener = try Socket.listen(on: address)
            self.address = address
            transport = try PeerTransport(
                local: .init(
                    cluster: ClusterNameAndIncarnation(cluster), id: NodeID(id), incarnation: incarnation ?? id,
                    starts: starts, timing: LeaseTiming(.lan)),
                certificate: certificate, policy: policy, listener: listener,
                registry: registry, poller: poller, firstToken: 1, resolve: { _ in true })
        }

        func turn(at now: Instant = .now()) throws {
            transport.tick(at: now)
            let readyEvents = try poller.poll()
            for event in readyEvents where transport.priority(of: event.token) != .unauthenticated {
                transport.handle(token: event.token, readiness: event.readiness, at: now)
            }
            transport.flush(at: now)
            transport.serveUnauthenticated(readyEvents, at: now)
            events += transport.drainEvents()
        }

        func isConnected(to id: UInt64) -> Bool {
            transport.peers(at: .now()).contains { $0.id == NodeID(id) && $0.isConnected }
        }

        var messages: [RaftMessage] {
            events.compactMap { event in
                if case .message(let message, _) = event { message } else { nil }
            }
        }

        var exitedPeers: [NodeID] {
            events.compactMap { event in
                if case .processGone(let node) = event { node } else { nil }
            }
        }
    }

    /// Runs turns on all peers until `predicate` is true. Returns false if that takes more than a minute.
    private func run(_ peers: TransportNode..., until predicate: () -> Bool) throws -> Bool {
        let deadline = Instant.now() + .seconds(60)
        while Instant.now() < deadline {
            for peer in peers { try peer.turn() }
            if predicate() { return true }
        }
        return false
    }

    private func exchangeAddresses(_ peers: TransportNode...) {
        let addressBook = peers.map { PeerAddress(id: $0.id, address: $0.address.description) }
        for peer in peers { peer.transport.connect(to: addressBook) }
    }

    private let heartbeat = RaftMessage.heartbeat(Heartbeat(term: Term(1), stamp: .never, commit: LogIndex(1)))

    @Test func messagesArriveOnBothLanesInOrder() throws {
        let one = try TransportNode(1)
        let two = try TransportNode(2)
        exchangeAddresses(one, two)
        #expect(try run(one, two) { one.isConnected(to: 2) && two.isConnected(to: 1) })
        let large = RaftMessage.proposal(
            ForwardedProposal(
                id: ProposalID(node: NodeID(1), boot: 1, sequence: 1), command: [UInt8](repeating: 5, count: 3 << 20)))
        #expect(
            try run(one, two) {
                if two.messages.isEmpty { one.transport.send(large, to: NodeID(2)) }
                return two.messages.contains(large)
            })
        two.events = []
        for commit in 1...100 as ClosedRange<UInt64> {
            one.transport.send(
                .heartbeat(Heartbeat(term: Term(1), stamp: .never, commit: LogIndex(commit))), to: NodeID(2))
        }
        #expect(try run(one, two) { two.messages.count { $0.lane == .control } == 100 })
        let commits = two.messages.compactMap { message in
            if case .heartbeat(let heartbeat) = message { heartbeat.commit.number } else { nil }
        }
        #expect(commits == Array(1...100))
    }

    @Test func bothEndsOfOneLaneHavePriority() throws {
        let (one, two) = (try TransportNode(1), try TransportNode(2))
        exchangeAddresses(one, two)
        #expect(try run(one, two) { one.isConnected(to: 2) && one.transport.send(peerMessage: [101], to: two.id) })
        func option(_ descriptor: Int32, _ level: Int32, _ name: Int32) -> Int32 {
            var (value, length) = (Int32(0), socklen_t(4))
            getsockopt(descriptor, level, name, &value, &length)
            return value
        }
        // On loopback, the end that connects has the mark of `ConnectionAuthority.relayed` unless it has priority.
        for (address, plainMark) in [(Socket.peerAddress(of:), Int32(35)), (Socket.localAddress(of:), 0)] {
            let sockets = (Int32(0)..<1 << 16).filter { address($0) == two.address && !Socket.isListening($0) }
            let marks = sockets.map {
                [option($0, SOL_SOCKET, SO_PRIORITY), option($0, Int32(IPPROTO_IP), IP_TOS) >> 2]
            }
            #expect(Set(marks) == [[0, plainMark], [6, 48]])
        }
    }

    /// The old connections never work again, so the message can arrive only if it was kept for a new one.
    @Test(arguments: [false, true]) func aMessageSentDuringAnOutageArrivesAfterIt(usesTLS: Bool) throws {
        let authority = try CertificateAuthority.generate(name: "test", days: 1).authority
        let nodes = try [1, 2].map {
            try TransportNode(
                $0, certificate: usesTLS ? Self.makeCertificate($0, by: authority, trusting: authority) : nil)
        }
        let (one, two) = (nodes[0], nodes[1])
        func hasReceived(_ payload: [UInt8]) -> Bool {
            two.events.contains { if case .peerMessage(payload, _) = $0 { true } else { false } }
        }
        exchangeAddresses(one, two)
        #expect(try run(one, two) { one.isConnected(to: 2) && one.transport.send(peerMessage: [101], to: two.id) })
        #expect(try run(one, two) { hasReceived([101]) })

        let descriptors = Int32(0)..<1 << 16
        let sending = descriptors.filter { Socket.peerAddress(of: $0) == two.address }
        let receiving = descriptors.filter { Socket.localAddress(of: $0) == two.address }
        for descriptor in receiving { try Socket.dropIncomingPackets(descriptor) }
        one.transport.send(peerMessage: [102], to: two.id)
        #expect(try run(one, two) { sending.contains { Self.retransmissionTimeouts(of: $0) > 0 } })
        for check in 1...3 as ClosedRange<UInt64> { try one.turn(at: .now() + .milliseconds(30) * check) }
        #expect(one.transport.send(peerMessage: [103], to: two.id))

        try TCPRepairSocket.acceptIncomingPackets(#require(receiving.first { Socket.peerAddress(of: $0) == nil }))
        #expect(try run(one, two) { hasReceived([103]) || !one.isConnected(to: 2) })
        #expect(hasReceived([103]) && one.exitedPeers.isEmpty && two.exitedPeers.isEmpty)
    }

    private static func retransmissionTimeouts(of descriptor: Int32) -> UInt8 {
        var info = tcp_info()
        var length = socklen_t(MemoryLayout<tcp_info>.size)
        getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &length)
        return info.tcpi_retransmits
    }

    @Test func aSeriesEndsWithItsFirstLostPart() throws {
        let (one, two) = (try TransportNode(1), try TransportNode(2))
        func send(_ byte: UInt8, in series: UInt64, requiresTLS: Bool = false) -> Bool {
            one.transport.send(peerMessage: [byte], to: two.id, requiresTLS: requiresTLS, series: series)
        }
        func isOpen() -> Bool { one.transport.send(peerMessage: [101], to: two.id) }
        exchangeAddresses(one, two)
        #expect(!send(110, in: 1))
        #expect(try run(one, two, until: isOpen))
        #expect(!send(111, in: 1))

        #expect(send(120, in: 2) && !send(121, in: 2, requiresTLS: true) && !send(122, in: 2))

        #expect(send(130, in: 3) && send(131, in: 3))
        two.transport.connect(to: [])
        #expect(try run(one, two) { !isOpen() })
        exchangeAddresses(one, two)
        #expect(try run(one, two, until: isOpen))
        #expect(!send(132, in: 3) && send(140, in: 4))
    }

    @Test func aFullQueueDropsAndCounts() throws {
        let one = try TransportNode(1)
        let two = try TransportNode(2)
        exchangeAddresses(one, two)
        #expect(try run(one, two) { one.isConnected(to: 2) })
        for _ in 0..<100_000 { one.transport.send(heartbeat, to: NodeID(2)) }
        let dropped = one.transport.peers(at: .now())[0].framesDropped
        #expect(dropped > 0)
        #expect(try run(one, two) { two.messages.count >= 1000 })
    }

    @Test func aRefusedRedialIsProofThatTheProcessIsGone() throws {
        let one = try TransportNode(1)
        var two: TransportNode? = try TransportNode(2)
        exchangeAddresses(one, two!)
        #expect(try run(one, two!) { one.isConnected(to: 2) })
        two = nil
        #expect(try run(one) { one.exitedPeers == [NodeID(2)] })
    }

    @Test func reconnectsToARestartedPeer() throws {
        let one = try TransportNode(1)
        var two: TransportNode? = try TransportNode(2)
        let address = two!.address
        exchangeAddresses(one, two!)
        #expect(try run(one, two!) { one.isConnected(to: 2) })
        two = nil
        #expect(try run(one) { !one.isConnected(to: 2) })
        let restarted = try TransportNode(2, at: address)
        restarted.transport.connect(to: [PeerAddress(id: NodeID(1), address: one.address.description)])
        #expect(try run(one, restarted) { one.isConnected(to: 2) && restarted.isConnected(to: 1) })
    }

    @Test func anotherClusterIsRefused() throws {
        let one = try TransportNode(1)
        let two = try TransportNode(2, cluster: "other")
        exchangeAddresses(one, two)
        #expect(try !run(one, two, turns: 50) { one.isConnected(to: 2) || two.isConnected(to: 1) })
    }

    @Test func aPeerWithALostDiskIsRefused() throws {
        let one = try TransportNode(1, registry: PeerIncarnationFile([NodeID(2): 77]))
        let two = try TransportNode(2, incarnation: 78)
        exchangeAddresses(one, two)
        #expect(try !run(one, two, turns: 50) { one.isConnected(to: 2) || two.isConnected(to: 1) })
    }

    @Test func firstConnectionRegistersThePeersIncarnation() throws {
        let one = try TransportNode(1)
        let two = try TransportNode(2, incarnation: 78)
        exchangeAddresses(one, two)
        #expect(try run(one, two) { one.isConnected(to: 2) })
        let registries = one.events.compactMap { event in
            if case .registryChanged(let registry) = event { registry.incarnations } else { nil }
        }
        #expect(registries == [[NodeID(2): 78]])
    }

    @Test(arguments: [
        [UInt8]("GET / HTTP/1.1\r\nHost: x\r\n\r\n".utf8),
        [UInt8](repeating: 0xff, count: 100),
        PeerFrameBody.message(.newerTerm(NewerTermNotice(term: Term(5)))).encoded(),
        PeerFrameBody.info([1]).encoded(),
        Array(NonRaftConnectionPreface.bytes(7).dropLast()),
        PeerFrameBody.hello(
            PeerHandshakeHello(cluster: "test", from: NodeID(9), to: NodeID(1), incarnation: 1, lane: .control)
        )
        .encoded(),
        PeerFrameBody.hello(
            PeerHandshakeHello(cluster: "test", from: NodeID(2), to: NodeID(3), incarnation: 1, lane: .control)
        )
        .encoded(),
    ])
    func invalidHandshakeClosesTheConnection(bytes: [UInt8]) throws {
        let one = try TransportNode(1)
        one.transport.connect(to: [PeerAddress(id: NodeID(2), address: "127.0.0.1:1")])
        let socket = try Socket.startConnecting(to: one.address)
        #expect(send(socket.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count)
        var isClosed = false
        #expect(
            try run(one) {
                var buffer = [UInt8](repeating: 0, count: 1024)
                let count = recv(socket.raw, &buffer, buffer.count, 0)
                isClosed = count == 0 || (count < 0 && errno == ECONNRESET)
                return isClosed
            })
        #expect(one.messages.isEmpty)
    }

    /// The host gets all bytes that follow the preface, whether or not the nodes use TLS.
    @Test(arguments: [false, true])
    func hostConnectionIsHandedToTheHost(usesTLS: Bool) throws {
        let authority = try CertificateAuthority.generate(name: "test", days: 1).authority
        let one = try TransportNode(
            1, certificate: usesTLS ? Self.makeCertificate(1, by: authority, trusting: authority) : nil)
        let socket = try Socket.startConnecting(to: one.address)
        let bytes = NonRaftConnectionPreface.bytes(0x0102_0304_0506_0708) + Array("more".utf8)
        #expect(send(socket.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count)
        #expect(try run(one) { !one.events.isEmpty })
        guard case .hostConnection(let descriptor, 0x0102_0304_0506_0708) = one.events[0] else {
            Issue.record("\(one.events)")
            return
        }
        let hostConnection = FileDescriptor(owning: descriptor)
        var buffer = [UInt8](repeating: 0, count: 16)
        #expect(recv(hostConnection.raw, &buffer, buffer.count, 0) == 4 && buffer.starts(with: "more".utf8))
    }

    /// Issues a certificate for a node and loads it from files, as a real node does.
    static func makeCertificate(
        _ id: UInt64, of cluster: String = "test", by authority: CertificateAuthority,
        trusting other: CertificateAuthority
    ) throws -> NodeCertificate {
        let directory = TemporaryDirectory()
        let name = CertificateNodeName(cluster: cluster, node: id)
        let files = NodeCertificateFiles(
            authority: directory.path + "/ca", certificate: directory.path + "/crt", key: directory.path + "/key")
        let (certificate, key) = try authority.issue(for: name, hosts: [], days: 1)
        try replaceFile(files.authority, with: other.certificate.pem)
        try replaceFile(files.certificate, with: certificate.pem)
        try replaceFile(files.key, with: key.pem)
        return try withExtendedLifetime(directory) { try NodeCertificate(files, name: name, at: .now()) }
    }

    @Test func nodesWithValidCertificatesExchangeMessages() throws {
        let authority = try CertificateAuthority.generate(name: "test", days: 1).authority
        let one = try TransportNode(1, certificate: Self.makeCertificate(1, by: authority, trusting: authority))
        let two = try TransportNode(2, certificate: Self.makeCertificate(2, by: authority, trusting: authority))
        exchangeAddresses(one, two)
        #expect(try run(one, two) { one.isConnected(to: 2) && two.isConnected(to: 1) })
        let large = RaftMessage.proposal(
            ForwardedProposal(
                id: ProposalID(node: NodeID(1), boot: 1, sequence: 1), command: [UInt8](repeating: 5, count: 3 << 20)))
        #expect(
            try run(one, two) {
                if two.messages.isEmpty { one.transport.send(large, to: NodeID(2)) }
                return two.messages.contains(large)
            })
    }

    /// A removed node may have kept the CA's key, and can then issue itself a certificate for a member's ID.
    @Test func aValidCertificateWithAnUnknownKeyIsRefused() throws {
        let authority = try CertificateAuthority.generate(name: "test", days: nil).authority
        let policy = PeerPolicy(keys: [NodeID(2): [try PrivateKey.generate().publicKey.hash]])
        let one = try TransportNode(
            1, certificate: Self.makeCertificate(1, by: authority, trusting: authority), policy: policy)
        let two = try TransportNode(2, certificate: Self.makeCertificate(2, by: authority, trusting: authority))
        exchangeAddresses(one, two)
        let isRefused = {
            [one, two].allSatisfy { $0.transport.peers(at: .now())[0].refusal?.text.contains("its key") == true }
        }
        #expect(try run(one, two, until: isRefused))
        #expect(!one.isConnected(to: 2) && !two.isConnected(to: 1))
        // A node from before a restore sees the same refusal, and needs a way out.
        let refusal = try #require(one.transport.peers(at: .now())[0].refusal)
        #expect(refusal.text.contains("node 1 must join it again with --rejoin"))
    }

    /// The peer presents a certificate from another CA, for another node or for another cluster, or none at all.
    @Test(arguments: ["authority", "node", "cluster", "none"])
    func peerWithoutAValidCertificateIsRefused(defect: String) throws {
        let authority = try CertificateAuthority.generate(name: "test", days: 1).authority
        let rogue = try CertificateAuthority.generate(name: "test", days: 1).authority
        let certificate: NodeCertificate? =
            switch defect {
            case "authority": try Self.makeCertificate(2, by: rogue, trusting: authority)
            case "node": try Self.makeCertificate(3, by: authority, trusting: authority)
            case "cluster": try Self.makeCertificate(2, of: "other", by: authority, trusting: authority)
            case _: nil
            }
        let one = try TransportNode(1, certificate: Self.makeCertificate(1, by: authority, trusting: authority))
        let two = try TransportNode(2, certificate: certificate)
        exchangeAddresses(one, two)
        var rounds = 0
        #expect(
            try !run(one, two, turns: 3000) {
                two.transport.send(heartbeat, to: NodeID(1))
                rounds += 1
                return one.isConnected(to: 2) || two.isConnected(to: 1)
            })
        #expect(rounds == 3000)
        #expect(one.messages.isEmpty && two.messages.isEmpty)
    }

    /// Runs at most `turns` turns, to check that something does not happen. Returns whether `predicate` became true.
    private func run(_ peers: TransportNode..., turns: Int, until predicate: () -> Bool) throws -> Bool {
        for _ in 0..<turns {
            for peer in peers { try peer.turn() }
            if predicate() { return true }
        }
        return false
    }
}
