import CLinux
import Glibc
import Posix
import Raft
import Testing

/// Replays how each release opens its connections, as node 2 of the cluster "test" with an empty log. A recording has
/// one frame in each line, up to the first vote request on the control lane and the first report on the bulk lane.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct ReleasedPeerTests {
    private typealias Node = PeerTransportTests.TransportNode

    private static let outdatedReleases = ["55494ed", "8914004", "caa7796", "1ecded7"]
    private static let previousRelease = "f6863fb"

    /// The dialing end of a recorded connection.
    private final class Lane {
        private let socket: FileDescriptor
        private var parser = PeerFrameParser()
        private(set) var replies: [PeerFrameBody] = []

        /// Returns once the node has read the frames after the hello.
        init(_ name: String, of release: String, to node: Node) throws {
            let frames = try Self.frames(of: name, release)
            socket = try Socket.startConnecting(to: node.address)
            write(frames[0])
            try ReleasedPeerTests.repeatUntil({ !replies.isEmpty }) {
                try node.turn(at: ReleasedPeerTests.now)
                try read()
            }
            write(frames.dropFirst().flatMap { $0 })
            try node.turn(at: ReleasedPeerTests.now)
        }

        static func frames(of lane: String, _ release: String) throws -> [[UInt8]] {
            let tests = #filePath.split(separator: "/").dropLast(4).joined(separator: "/")
            let bytes = try readFile("/\(tests)/Corpus/released/\(release)/connections.txt", limit: 1 << 16)
            let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n").map { $0.split(separator: " ") }
            return lines.filter { $0[0] == lane }.map { line in
                let digits = Array(line[1])
                return stride(from: 0, to: digits.count, by: 2).map { UInt8(String(digits[$0...$0 + 1]), radix: 16)! }
            }
        }

        private func write(_ bytes: [UInt8]) {
            #expect(send(socket.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count)
        }

        private func read() throws {
            var buffer = [UInt8](repeating: 0, count: 4096)
            let count = recv(socket.raw, &buffer, buffer.count, 0)
            parser.append(buffer.prefix(max(count, 0)))
            while let body = try parser.next() { replies.append(try PeerFrameBody.decode(body)) }
        }

        func refusal(by node: Node) throws -> String {
            var reason: String?
            try ReleasedPeerTests.repeatUntil({ reason != nil }) {
                try node.turn(at: ReleasedPeerTests.now)
                try read()
                if case .refusal(let text) = replies.last { reason = text }
            }
            return try #require(reason)
        }
    }

    /// The clock stands still, so that no handshake times out on a slow machine.
    private static let now = Instant.now()

    private static func repeatUntil(_ isDone: () -> Bool, _ step: () throws -> Void) throws {
        let deadline = Instant.now() + .seconds(60)
        while !isDone() {
            try #require(Instant.now() < deadline)
            try step()
        }
    }

    /// Returns node 1, and a transport that accepts its connections in the place of the recorded program.
    private func makeNodes(for release: String) throws -> (node: Node, listener: Node) {
        var parser = PeerFrameParser()
        parser.append(try Lane.frames(of: "control", release)[0])
        guard let body = try parser.next(), case .hello(let hello) = try PeerFrameBody.decode(body) else {
            throw BinaryDecodingError.unexpected(at: 0, expected: "a hello")
        }
        let (node, listener) = (try Node(1), try Node(2, incarnation: hello.incarnation))
        node.transport.connect(to: [PeerAddress(id: listener.id, address: listener.address.description)])
        // Nothing listens there, so only the recording speaks for node 2.
        listener.transport.connect(to: [PeerAddress(id: node.id, address: "127.0.0.1:1")])
        try Self.repeatUntil({ node.isConnected(to: 2) && node.transport.send(peerMessage: [101], to: listener.id) }) {
            for peer in [node, listener] { try peer.turn(at: Self.now) }
        }
        node.events = []
        return (node, listener)
    }

    private func hasReport(_ node: Node) -> Bool {
        node.events.contains { if case .info = $0 { true } else { false } }
    }

    private let entries = RaftMessage.snapshotChunk(
        SnapshotChunk(
            term: Term(1), last: LogPosition(term: Term(1), index: LogIndex(1)),
            membership: Membership(voters: [NodeID(1)]), totalBytes: 1, offset: 0, bytes: [1]))

    @Test(arguments: outdatedReleases, [["control"], ["bulk", "control"]])
    func outdatedPeerIsRefusedBeforeAnythingTakesEffect(release: String, order: [String]) throws {
        let (node, listener) = try makeNodes(for: release)
        #expect(!node.transport.send(entries, to: listener.id))
        for lane in try order.map({ try Lane($0, of: release, to: node) }) {
            let reason = try lane.refusal(by: node)
            #expect(reason.hasPrefix("node 2 runs a version before 0.4.0; upgrade it to 0.4.0 first, or stop all"))
            // Released versions take a refusal with these words for a rollback, or for a node that is still joining.
            #expect(!reason.contains("rolled back") && !reason.contains("has not learned that"))
        }
        #expect(node.events.isEmpty)
        #expect(!node.transport.send(entries, to: listener.id))
        #expect(!node.transport.send(peerMessage: [101], to: listener.id))
        let peer = node.transport.peers(at: Self.now)[0]
        #expect(peer.isOutdated && !peer.isConnected && peer.lastReceived == nil)
    }

    @Test(arguments: [["control", "bulk"], ["bulk", "control"]])
    func previousReleaseIsAccepted(order: [String]) throws {
        let (node, listener) = try makeNodes(for: Self.previousRelease)
        let lanes = try order.map { try Lane($0, of: Self.previousRelease, to: node) }
        try Self.repeatUntil({ !node.messages.isEmpty && hasReport(node) }) { try node.turn(at: Self.now) }
        #expect(node.transport.peers(at: Self.now)[0].refusal == nil)
        #expect(node.transport.send(entries, to: listener.id))
        withExtendedLifetime(lanes) {}
    }

    @Test(arguments: outdatedReleases)
    func refusalEndsWhenThePeerReturnsWithANewerVersion(release: String) throws {
        let (node, upgraded) = try makeNodes(for: release)
        _ = try Lane("control", of: release, to: node).refusal(by: node)
        upgraded.transport.connect(to: [PeerAddress(id: node.id, address: node.address.description)])
        var now = Self.now
        try Self.repeatUntil({ upgraded.messages.contains(entries) }) {
            now = now + .milliseconds(1)
            node.transport.send(entries, to: upgraded.id)
            for peer in [node, upgraded] { try peer.turn(at: now) }
        }
        let peer = node.transport.peers(at: now)[0]
        #expect(!peer.isOutdated && peer.refusal == nil)
    }
}
