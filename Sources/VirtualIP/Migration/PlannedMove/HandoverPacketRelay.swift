import CLinux
import Glibc
import Posix
import Synchronization

/// Captures the TCP segments that arrive for addresses while they move away, and forwards them to the machine that
/// announces the addresses next (see `HandoverPacketRelayBuffer`). Runs on a dedicated thread.
///
/// Its packet socket sees each packet before the kernel gate drops it. The relay never responds to a packet itself.
package final class HandoverPacketRelay: Sendable {
    /// How long packets for a virtual address that is moving away are buffered and forwarded to its new holder. This is
    /// longer than the move blocks them.
    package static let duration = Nanoseconds.seconds(1)

    private struct State {
        /// The virtual addresses that are moving away and whose packets are buffered for their new holder. Empty while
        /// the relay is idle.
        var addresses: Set<IPAddress> = []
        var scope = HandoverPacketRelayBuffer.Scope.newConnections
        var awaitsConnections = false
        /// The addresses whose move was cancelled, and whose buffered SYNs are to be delivered locally.
        var returning: Set<IPAddress> = []
        var endsAt = Instant.zero
        var isStopping = false
    }

    private let socket: PacketSocket
    private let injector = LocalPacketInjector()
    private let interface: UInt32
    private let state = Lock(State())
    private let wake: WakeEvent

    /// Opens the packet socket, which needs CAP_NET_RAW. It captures nothing until `start` is called.
    package init(interface: UInt32) throws(SystemError) {
        socket = try PacketSocket(interface: interface)
        wake = try WakeEvent()
        self.interface = interface
        // Enlarge the receive buffer. The kernel charges more than a packet's length against it.
        try? Socket.enlarge(socket.raw, .receiving, toHold: HandoverPacketRelayBuffer.Limit.maxBytes)
        var on: Int32 = 1
        setsockopt(socket.raw, SOL_PACKET, PACKET_IGNORE_OUTGOING, &on, socklen_t(MemoryLayout<Int32>.size))
        let thread = try Thread(name: "relay", stackBytes: 256 << 10) { [self] in run() }
        thread.detach()
    }

    /// Starts buffering packets for the virtual `addresses`, in addition to any current ones, in order to forward them
    /// to the node that takes them over. A nil `scope` keeps the current scope, which is initially new connections.
    /// With `awaitsConnections`, segments of established connections are forwarded only after `didRestoreConnections`.
    package func start(
        _ addresses: Set<IPAddress>, _ scope: HandoverPacketRelayBuffer.Scope? = nil, awaitsConnections: Bool = false
    ) {
        guard !socket.macAddress.isEmpty else { return }
        state.withLock { state in
            let wasIdle = state.addresses.isEmpty
            state.addresses.formUnion(addresses)
            state.returning.subtract(addresses)
            state.scope = scope ?? state.scope
            if awaitsConnections { state.awaitsConnections = true }
            state.endsAt = .now() + Self.duration
            do throws(SystemError) {
                try socket.attach(filter: PacketRelayBPFFilter.program(state.scope, for: state.addresses))
                if wasIdle { try socket.startCapture(ETH_P_ALL) }
            } catch {
                Log.warning("vip: packets that arrive during the move are lost: \(error)")
            }
        }
        wake.signal()
    }

    /// Delivers the buffered SYNs for `addresses` to the local stack, because this machine keeps the addresses after
    /// all.
    package func deliverLocally(_ addresses: Set<IPAddress>) {
        let hasWork = state.withLock { state in
            state.returning.formUnion(addresses.intersection(state.addresses))
            return !state.returning.isEmpty
        }
        if hasWork { wake.signal() }
    }

    /// Signals that the node taking over the virtual addresses has restored the open connections, so their buffered
    /// segments can be forwarded.
    package func didRestoreConnections() {
        state.withLock { $0.awaitsConnections = false }
        wake.signal()
    }

    /// Tells the thread to exit once it has finished forwarding for the current address move. This must not wait: after
    /// a kill, the guard stops the relay before it serves the connections that the buffered packets are waiting for.
    package func stop() {
        state.withLock { $0.isStopping = true }
        wake.signal()
    }

    private func run() {
        var relayBuffer = makeBuffer()
        // The buffer fits the largest possible IP packet.
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while let deadline = endPeriodIfExpired(&relayBuffer) {
            if !Poll.wait(forInput: [socket.raw, wake.raw], until: deadline)[1].isEmpty { wake.clear() }
            // Reload the shared state on every wakeup, because a packet may arrive before the wake event that announces
            // new addresses to relay.
            let state = state.withLock { state in
                defer { Self.finishReturning(&state) }
                return state
            }
            if relayBuffer.addresses.isEmpty, !state.addresses.isEmpty { relayBuffer = makeBuffer() }
            (relayBuffer.addresses, relayBuffer.scope) = (state.addresses, state.scope)
            if relayBuffer.awaitsConnections, !state.awaitsConnections {
                relayBuffer.didRestoreConnections().forEach(send)
            }
            relayBuffer.awaitsConnections = state.awaitsConnections
            // This also forgets the last holder of a returning address, which must get none of the waiting packets.
            for packet in relayBuffer.takeForLocalDelivery(state.returning) { injector.deliver(packet) }
            while let (bytes, protocolNumber, sender) = socket.receive(into: &buffer) {
                relayBuffer.handlePacket(bytes, protocolNumber: protocolNumber, from: sender).forEach(send)
            }
            for packet in relayBuffer.takeForLocalDelivery(state.returning) { injector.deliver(packet) }
        }
    }

    /// Creates an empty packet buffer for the next address move. The link's MAC address and MTU are read again, because
    /// they may have changed.
    private func makeBuffer() -> HandoverPacketRelayBuffer {
        HandoverPacketRelayBuffer(localMAC: socket.macAddress, mtu: Self.mtu(socket.raw, interface))
    }

    /// Stops buffering packets for the virtual addresses whose move was cancelled, and stops relaying altogether if no
    /// others remain.
    private static func finishReturning(_ state: inout State) {
        if state.returning.isEmpty { return }
        let others = state.addresses.subtracting(state.returning)
        state.returning = []
        if others.isEmpty { state.endsAt = .now() } else { state.addresses = others }
    }

    /// Stops capturing and resets `relayBuffer` once the time for relaying packets has run out. Returns when that
    /// will be, `distantFuture` if the relay is idle, or nil if the thread should exit.
    private func endPeriodIfExpired(_ relayBuffer: inout HandoverPacketRelayBuffer) -> Instant? {
        state.withLock { state -> Instant? in
            guard !state.addresses.isEmpty else { return state.isStopping ? nil : .distantFuture }
            if Instant.now() < state.endsAt { return state.endsAt }
            try? socket.startCapture(0)
            state.addresses = []
            state.scope = .newConnections
            state.awaitsConnections = false
            relayBuffer = makeBuffer()
            return state.isStopping ? nil : .distantFuture
        }
    }

    /// Forwards a packet and ignores errors, because the packet would also have been lost without the relay.
    private func send(_ forward: HandoverPacketRelayBuffer.Forward) {
        let protocolNumber =
            switch forward.packet.version {
            case .ipv4: ETH_P_IP
            case .ipv6: ETH_P_IPV6
            }
        try? socket.send("a relayed packet", forward.packet.bytes, protocolNumber, to: forward.target)
    }

    /// Returns the interface's MTU, or 1500 if it cannot be read.
    static func mtu(_ raw: Int32, _ interface: UInt32) -> Int {
        var request = ifreq()
        let isNamed = withUnsafeMutableBytes(of: &request) {
            if_indextoname(interface, $0.baseAddress!.assumingMemoryBound(to: CChar.self)) != nil
        }
        guard isNamed, ioctl(raw, UInt(SIOCGIFMTU), &request) == 0 else { return 1500 }
        return Int(request.ifr_ifru.ifru_mtu)
    }
}
