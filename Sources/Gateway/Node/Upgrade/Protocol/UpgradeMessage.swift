import Control
import Model
import Posix
import Raft
import State
import VirtualIP

/// A message between the old and the new process during a binary upgrade. Each message is one datagram.
package enum UpgradeMessage: Equatable, Sendable {
    // During an in-place upgrade, the new process sends the following messages to the old one.
    case hello(pid: Int32)
    case prepared(version: String)
    case refused(String)
    case consensusStarted
    case serving
    case stable
    /// Says that the new process can continue TLS connections. It cannot if it leaves their records to libssl.
    case adoptsTLS

    // During an in-place upgrade, the old process sends the following messages to the new one.
    case offer(UpgradeOffer)
    /// Passes the sockets that listen on this address to the new process of an upgrade, as attached descriptors, at
    /// most one per worker.
    case listeners(SocketAddress)
    /// Passes the state from which the new process of an upgrade resumes. The attached descriptors are, in order: the
    /// data directory lock, the Raft and admin sockets, the UDP socket for notices from other nodes' guard processes if
    /// there is one, and those of `VirtualIPGuardUpgradeHandoff` if this node has a guard process.
    case state(UpgradeResumeState)
    /// Passes client connections as attached descriptors, with the bytes that were received on each but not processed
    /// yet.
    case connections(unread: [[UInt8]])
    /// Passes tunnels as attached descriptors: the result of `MigratedTunnel.encodeToFile`, and then their sockets.
    case tunnels
    /// Passes TLS connections as attached descriptors: the result of `DetachedSocket.encodeToFile`, and then their sockets.
    case tlsConnections
    /// Passes a channel on which the old process, or a still older one, awaits `cutoffs`.
    case cutoffChannel
    /// Passes the channel on which a still older process hands over its connections.
    case connectionChannel
    /// Reports what a replaced process still holds.
    case remainingLoad(RemainingLoad)
    /// Asks which of a replaced process's encoded admissions have ended.
    case admissions([[UInt8]])

    /// Answers `admissions`. The version changes with the access rules.
    case endedAdmissions([[UInt8]], rulesVersion: UInt64)

    /// Tells a replaced process, on its `cutoffChannel`, which tunnels to close.
    case cutoffs([BackendKey: TunnelClosingSchedule.Cutoff])
    /// Tells it there until when it may relay for the virtual addresses that have left.
    case grants([IPAddress: Instant])

    /// The protocol version, which must be incremented whenever a message changes. If the two processes' versions
    /// differ, the upgrade is aborted.
    private static let version: UInt8 = 2

    package enum Limit {
        static let text = 4096
        /// The limit on the client bytes, read but not yet processed, that one `connections` message carries to the new
        /// process of an upgrade. The last connection in a message may exceed it.
        package static let unread = 32 << 10
        package static let cutoffs = 256
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.version)
        switch self {
        case .hello(let pid):
            writer.write(UInt8(1))
            writer.write(pid)
        case .prepared(let version):
            writer.write(UInt8(2))
            writer.write(version)
        case .refused(let reason):
            writer.write(UInt8(3))
            writer.write(String(decoding: reason.utf8.prefix(Limit.text / 4), as: UTF8.self))
        case .consensusStarted: writer.write(UInt8(4))
        case .serving: writer.write(UInt8(5))
        case .stable: writer.write(UInt8(6))
        case .offer(let offer):
            writer.write(UInt8(7))
            offer.write(to: &writer)
        case .listeners(let address):
            writer.write(UInt8(8))
            writer.write(address.ip.high)
            writer.write(address.ip.low)
            writer.write(address.port)
        case .state(let state):
            writer.write(UInt8(9))
            state.write(to: &writer)
        case .connections(let unread):
            writer.write(UInt8(10))
            writer.write(list: unread) { $0.write(bytes: $1) }
        case .tunnels: writer.write(UInt8(135))
        case .adoptsTLS: writer.write(UInt8(140))
        case .tlsConnections: writer.write(UInt8(141))
        case .cutoffChannel: writer.write(UInt8(160))
        case .connectionChannel: writer.write(UInt8(164))
        case .remainingLoad(let load):
            writer.write(UInt8(165))
            load.write(to: &writer)
        case .admissions(let admissions):
            writer.write(UInt8(168))
            writer.write(list: admissions) { $0.write(bytes: $1) }
        case .endedAdmissions(let admissions, let rulesVersion):
            writer.write(UInt8(169))
            writer.write(list: admissions) { $0.write(bytes: $1) }
            writer.write(rulesVersion)
        case .cutoffs(let cutoffs):
            writer.write(UInt8(162))
            writer.level = .third
            writer.write(list: cutoffs) { writer, entry in
                writer.write(entry.key)
                writer.write(entry.value.time.nanoseconds)
                writer.write(entry.value.includesWebSockets)
            }
        case .grants(let ends):
            writer.write(UInt8(163))
            writer.write(list: ends) { writer, entry in
                writer.write(entry.key)
                writer.write(entry.value.nanoseconds)
            }
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        switch try reader.read(UInt8.self) {
        case 1: self = .hello(pid: try reader.read())
        case 2: self = .prepared(version: try reader.readString("version", limit: Limit.text))
        case 3: self = .refused(try reader.readString("reason", limit: Limit.text))
        case 4: self = .consensusStarted
        case 5: self = .serving
        case 6: self = .stable
        case 7: self = .offer(try UpgradeOffer(from: &reader))
        case 8:
            let ip = IPAddress(high: try reader.read(), low: try reader.read())
            self = .listeners(SocketAddress(ip: ip, port: try reader.read()))
        case 9: self = .state(try UpgradeResumeState(from: &reader))
        case 10:
            self = .connections(
                unread: try reader.readList("connections", limit: DescriptorChannel.maxDescriptors) {
                    reader throws(BinaryDecodingError) in
                    try reader.readBytes("received bytes", limit: DescriptorChannel.maxBytes)
                })
        case 135: self = .tunnels
        case 140: self = .adoptsTLS
        case 141: self = .tlsConnections
        case 160: self = .cutoffChannel
        case 164: self = .connectionChannel
        case 165: self = .remainingLoad(try RemainingLoad(from: &reader))
        case 168: self = .admissions(try Self.readAdmissions(&reader))
        case 169: self = .endedAdmissions(try Self.readAdmissions(&reader), rulesVersion: try reader.read())
        case 162:
            reader.level = .third
            let entries = try reader.readList("cutoffs", limit: Limit.cutoffs) { reader throws(BinaryDecodingError) in
                let backend = try BackendKey(from: &reader)
                let cutoff = TunnelClosingSchedule.Cutoff(
                    time: Instant(nanoseconds: try reader.read()), includesWebSockets: try reader.readBool("WebSockets")
                )
                return (backend, cutoff)
            }
            self = .cutoffs(Dictionary(entries) { $1 })
        case 163:
            let entries = try reader.readList("grants", limit: GatewayConfiguration.Limit.virtualAddresses) {
                reader throws(BinaryDecodingError) in
                (try IPAddress(from: &reader), Instant(nanoseconds: try reader.read()))
            }
            self = .grants(Dictionary(entries) { $1 })
        default: throw .invalid(label: "message kind", offset: 1)
        }
        try reader.finish()
    }

    private static func readAdmissions(_ reader: inout BinaryReader) throws(BinaryDecodingError) -> [[UInt8]] {
        try reader.readList("admissions", limit: DescriptorChannel.maxBytes) { reader throws(BinaryDecodingError) in
            try reader.readBytes("admission", limit: DescriptorChannel.maxBytes)
        }
    }
}
