import Posix
import Raft
import VirtualIP

/// What two processes of a node say to each other while one takes the other's place, each in one datagram.
package enum UpgradeMessage: Equatable, Sendable {
    // Of the new process.
    case hello(pid: Int32)
    case prepared(version: String)
    case refused(String)
    case begins
    case serves
    case proven

    // Of the former one.
    case offer(UpgradeOffer)
    /// Sockets that listen on this address come along, one for each worker at the most.
    case listeners(SocketAddress)
    /// The lock of the data directory, the sockets of Raft and of the admin API come along, then that on which guards are
    /// heard if there is one, then those of `PassedGuard` if there is a guard.
    case state(PassedState)
    /// Connections of clients come along, with what was received of each and not used.
    case connections(unread: [[UInt8]])

    /// Raised with every change of a message: processes that do not understand each other stay as they are.
    private static let version: UInt8 = 2

    package enum Limit {
        static let text = 4096
        /// Received bytes of all connections of one message, beside what a single one has.
        package static let unread = 32 << 10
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
        case .begins: writer.write(UInt8(4))
        case .serves: writer.write(UInt8(5))
        case .proven: writer.write(UInt8(6))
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
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFault) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        switch try reader.read(UInt8.self) {
        case 1: self = .hello(pid: try reader.read())
        case 2: self = .prepared(version: try reader.readText("version", limit: Limit.text))
        case 3: self = .refused(try reader.readText("reason", limit: Limit.text))
        case 4: self = .begins
        case 5: self = .serves
        case 6: self = .proven
        case 7: self = .offer(try UpgradeOffer(from: &reader))
        case 8:
            let ip = IPAddress(high: try reader.read(), low: try reader.read())
            self = .listeners(SocketAddress(ip: ip, port: try reader.read()))
        case 9: self = .state(try PassedState(from: &reader))
        case 10:
            self = .connections(
                unread: try reader.readList("connections", limit: DescriptorChannel.descriptors) {
                    reader throws(DecodingFault) in
                    try reader.readBytes("received bytes", limit: DescriptorChannel.bytes)
                })
        default: throw .invalid(what: "kind of message", offset: 1)
        }
        try reader.finish()
    }
}
