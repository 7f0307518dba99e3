import Model
import Posix
import Raft
import State
import VirtualIPModel

/// Nodes share no monotonic clock, so `endsAt` travels as the time that remains.
extension ForwardingStatus {
    private static let maxObstacleBytes = 512

    init(from reader: inout BinaryReader, at now: Instant) throws(BinaryDecodingError) {
        self.init()
        (obstacle, lastFallback) = (try Self.readReason(from: &reader), try Self.readReason(from: &reader))
        ownedConnections = Int(try reader.read(UInt32.self))
        if try reader.readBool("has an end") { endsAt = now + .milliseconds(UInt64(try reader.read(UInt32.self))) }
        blockedPeers = try reader.readList("blocked peers", limit: ClusterState.Limit.members)
    }

    private static func readReason(from reader: inout BinaryReader) throws(BinaryDecodingError) -> String? {
        try reader.readBool("has an obstacle") ? try reader.readString("obstacle", limit: maxObstacleBytes) : nil
    }

    func write(to writer: inout BinaryWriter, at now: Instant) {
        for reason in [obstacle, lastFallback] {
            writer.write(reason != nil)
            if let reason { writer.write(reason.truncated(toBytes: Self.maxObstacleBytes)) }
        }
        writer.write(UInt32(clamping: ownedConnections))
        writer.write(endsAt != nil)
        if let endsAt { writer.write(UInt32(clamping: Int((endsAt - now).milliseconds))) }
        writer.write(list: Array(blockedPeers.prefix(ClusterState.Limit.members)))
    }
}
