import Posix

/// The first frame on a connection between nodes, which the dialing node sends.
///
/// The accepting node replies with a welcome, or sends a refusal with a reason and closes the connection. Raft messages
/// flow only from the dialing node to the accepting one.
package struct PeerHandshakeHello: Equatable, Sendable {
    package static let maxClusterNameBytes = 128
    static let magic: UInt64 = 0x3154_4652_5747_5721  // The magic's bytes spell "!WGWRFT1".
    package static let version: UInt16 = 1

    package var version = PeerHandshakeHello.version
    package var cluster: String
    package var from: NodeID
    package var to: NodeID
    package var incarnation: UInt64
    package var lane: RaftMessage.Lane

    package init(cluster: String, from: NodeID, to: NodeID, incarnation: UInt64, lane: RaftMessage.Lane) {
        self.cluster = cluster
        self.from = from
        self.to = to
        self.incarnation = incarnation
        self.lane = lane
    }
}

/// The reply to an accepted hello, which identifies the accepting node.
package struct PeerHandshakeWelcome: Equatable, Sendable {
    package var from: NodeID
    package var incarnation: UInt64

    package init(from: NodeID, incarnation: UInt64) {
        self.from = from
        self.incarnation = incarnation
    }
}

package enum PeerFrameBody: Equatable, Sendable {
    case hello(PeerHandshakeHello)
    case welcome(PeerHandshakeWelcome)
    /// The reason why the connection is about to be closed, for the dialing node to log.
    case refusal(String)
    /// Sent instead of a welcome to notify the dialing node that it was removed from the cluster.
    case removed
    /// Data that a node publishes about itself, which is opaque to Raft.
    case info([UInt8])
    case message(RaftMessage)
    /// A message between the applications (`RaftApplication`) of two nodes, which is opaque to Raft.
    case peerMessage([UInt8])

    package static let maxInfoBytes = 64 << 10
    package static let maxPeerMessageBytes = 1 << 20
    static let maxRefusalBytes = 512
}

extension PeerFrameBody {
    /// Returns the complete frame, including its header.
    package func encoded() -> [UInt8] {
        PeerFrame.wrap { writer in
            switch self {
            case .hello(let hello):
                writer.write(UInt8(1))
                writer.write(PeerHandshakeHello.magic)
                writer.write(hello.version)
                writer.write(UInt8(hello.lane == .control ? 0 : 1))
                writer.write(hello.from)
                writer.write(hello.to)
                writer.write(hello.incarnation)
                writer.write(bytes: hello.cluster.utf8)
            case .welcome(let welcome):
                writer.write(UInt8(2))
                writer.write(welcome.from)
                writer.write(welcome.incarnation)
            case .refusal(let reason):
                writer.write(UInt8(3))
                writer.write(
                    bytes: String(decoding: reason.utf8.prefix(Self.maxRefusalBytes - 4), as: UTF8.self).utf8)
            case .info(let blob):
                writer.write(UInt8(4))
                writer.write(bytes: blob)
            case .message(let message):
                writer.write(UInt8(5))
                writer.write(message)
            case .removed:
                writer.write(UInt8(6))
            case .peerMessage(let peerMessage):
                writer.write(UInt8(7))
                writer.write(bytes: peerMessage)
            }
        }
    }

    package static func decode(_ bytes: [UInt8]) throws(BinaryDecodingError) -> PeerFrameBody {
        var reader = BinaryReader(bytes)
        let body: PeerFrameBody
        switch try reader.read(UInt8.self) {
        case 1: body = .hello(try reader.readHello())
        case 2:
            body = .welcome(
                PeerHandshakeWelcome(from: try reader.readNodeID(), incarnation: try reader.read(UInt64.self)))
        case 3: body = .refusal(try reader.readString("reason", limit: maxRefusalBytes))
        case 4: body = .info(try reader.readBytes("information", limit: maxInfoBytes))
        case 5: body = .message(try reader.readMessage())
        case 6: body = .removed
        case 7: body = .peerMessage(try reader.readBytes("note", limit: maxPeerMessageBytes))
        case let kind: throw .unexpected(at: 0, expected: "a frame kind from 1 to 7, not \(kind)")
        }
        try reader.finish()
        return body
    }
}

extension BinaryReader {
    fileprivate mutating func readHello() throws(BinaryDecodingError) -> PeerHandshakeHello {
        guard try read(UInt64.self) == PeerHandshakeHello.magic else {
            throw .unexpected(at: offset - 8, expected: "a gwnode handshake")
        }
        let version = try read(UInt16.self)
        // Only the magic number and the version are fixed across protocol versions. The remaining fields may differ.
        guard version == PeerHandshakeHello.version else {
            throw .unexpected(
                at: offset - 2, expected: "protocol version \(PeerHandshakeHello.version), not \(version)")
        }
        let isBulk = try readBool("lane")
        let from = try readNodeID()
        let to = try readNodeID()
        let incarnation = try read(UInt64.self)
        let cluster = try readString("name of a cluster", limit: PeerHandshakeHello.maxClusterNameBytes)
        return PeerHandshakeHello(
            cluster: cluster, from: from, to: to, incarnation: incarnation, lane: isBulk ? .bulk : .control)
    }
}
