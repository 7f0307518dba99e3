import CLinux
import Glibc
import Posix
import Raft

/// Receives, on a dedicated thread, the UDP messages in which other nodes' guard processes report released virtual
/// addresses or hand over connections. It uses the same port number as Raft's TCP listener.
package final class ReleaseNoticeListener: Sendable {
    package enum Event: Sendable {
        case notice(VirtualIPReleaseNotice, from: ReplyAddress)
        case orphanMessage(OrphanConnectionMessage)
        case forwardedPacket(ForwardedPacket)
        case raft(RaftDatagram)
    }

    /// The UDP address of another node's guard process, with the socket on which its datagram arrived and from which
    /// replies are sent.
    package final class ReplyAddress: Sendable {
        private let socket: BoundSocket
        private let address: SocketAddress

        fileprivate init(_ socket: BoundSocket, _ address: SocketAddress) {
            self.socket = socket
            self.address = address
        }

        /// Sends a datagram on a best-effort basis, ignoring errors.
        package func send(_ bytes: [UInt8]) {
            _ = address.withSockaddr {
                sendto(socket.descriptor.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL), $0, $1)
            }
        }
    }

    fileprivate final class BoundSocket: Sendable {
        let descriptor: FileDescriptor
        init(_ descriptor: consuming FileDescriptor) { self.descriptor = descriptor }
    }

    /// The UDP socket, which is valid for the listener's lifetime. The new process of an upgrade can inherit a
    /// duplicate.
    package let descriptor: Int32
    private let stopSignal: StopSignal
    private let thread: Thread

    private final class StopSignal: Sendable {
        let event: WakeEvent
        init() throws(SystemError) { event = try WakeEvent() }
    }

    /// Starts listening for UDP messages from the guard processes of other nodes.
    ///
    /// - Parameters:
    ///   - inherited: A socket that is already bound to `address`.
    ///   - key: Returns the signing key of a node.
    ///   - deliver: Called on the listener's thread for each message with a valid signature.
    package init(
        on address: SocketAddress, inheriting inherited: Int32? = nil,
        key: @escaping @Sendable (NodeID) -> ReleaseNoticeSigningKey?,
        deliver: @escaping @Sendable (Event) -> Void
    ) throws(SystemError) {
        let bound = BoundSocket(try Self.socket(on: address, inheriting: inherited))
        descriptor = bound.descriptor.raw
        let stopSignal = try StopSignal()
        self.stopSignal = stopSignal
        thread = try Thread(name: "notices", stackBytes: 256 << 10) {
            // A restarted gateway reports a new key, while the guard of the killed one still signs with the old one.
            var guardKeys: [NodeID: ReleaseNoticeSigningKey] = [:]
            while Self.wait(bound.descriptor.raw, stopSignal.event.raw) {
                while let (bytes, sender) = DatagramReceiver.receive(bound.descriptor.raw) {
                    if let notice = VirtualIPReleaseNotice(bytes, key: key) {
                        if notice.connections > 0 { guardKeys[notice.node] = key(notice.node) }
                        deliver(.notice(notice, from: ReplyAddress(bound, sender)))
                    } else if let message = OrphanConnectionMessage(bytes, key: { guardKeys[$0] }) {
                        deliver(.orphanMessage(message))
                    } else if let packet = ForwardedPacket(bytes, key: key) {
                        deliver(.forwardedPacket(packet))
                    } else if let datagram = RaftDatagram(bytes, key: key) {
                        deliver(.raft(datagram))
                    }
                }
            }
        }
    }

    private static func socket(
        on address: SocketAddress, inheriting inherited: Int32?
    ) throws(SystemError) -> FileDescriptor {
        if let inherited { return FileDescriptor(owning: inherited) }
        let type = Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let raw = Glibc.socket(address.family, type, 0)
        guard raw >= 0 else { throw SystemError("open a UDP socket") }
        let descriptor = FileDescriptor(owning: raw)
        guard address.withSockaddr({ bind(raw, $0, $1) }) == 0 else {
            throw SystemError("bind UDP", address.description)
        }
        return descriptor
    }

    package func stop() {
        stopSignal.event.signal()
        thread.join()
    }

    /// Blocks until the socket is readable. Returns false if the listener should stop.
    private static func wait(_ socket: Int32, _ stop: Int32) -> Bool {
        Poll.wait(forInput: [socket, stop])[1].isEmpty
    }
}
