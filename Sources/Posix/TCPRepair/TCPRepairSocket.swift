import CLinux
import Glibc

/// A TCP socket in repair mode (TCP_REPAIR, requires CAP_NET_ADMIN). The kernel sends nothing on it, and closing it
/// does not notify the peer.
///
/// The kernel dictates the order of the calls (net/ipv4/tcp.c): addresses and sequence numbers before `connect`,
/// options and queues after it, and windows last.
public final class TCPRepairSocket {
    private enum Queue: Int32 {
        // The raw values are the kernel's TCP_RECV_QUEUE and TCP_SEND_QUEUE, which select a queue for the
        // TCP_REPAIR_QUEUE socket option.
        case receive = 1
        case send = 2
    }

    /// The states of include/net/tcp_states.h in which a connection can still carry data.
    private enum State: UInt8 {
        case established = 1, finWait1 = 4, finWait2 = 5, closeWait = 8, lastAck = 9, closing = 11

        var hasQueuedFIN: Bool { self != .established && self != .closeWait }
        var hasUnacknowledgedFIN: Bool { hasQueuedFIN && self != .finWait2 }
    }

    /// SO_BUF_LOCK, which exists since Linux 5.14.
    private static let bufferLock: Int32 = 72
    private static let chunkBytes = 32 << 10

    public let image: TCPConnectionImage
    private var descriptor: FileDescriptor?
    /// The bytes that a restored connection had not sent yet. They are written after repair mode ends, because in
    /// repair mode they would count as sent.
    private let unsent: ArraySlice<UInt8>
    /// The size that the send buffer had before it was enlarged for the restored bytes, or nil if it was not.
    private var originalSendBufferSize: Int?

    /// Returns the error that prevents this process from using TCP repair mode, or nil if the mode is available.
    public static func unavailabilityReason() -> SystemError? {
        do throws(SystemError) {
            let probe = try Socket.open(family: AF_INET)
            try Socket.set(probe.raw, Int32(IPPROTO_TCP), TCP_REPAIR, TCP_REPAIR_ON)
            try Socket.setTransparent(probe.raw, isIPv4: true)
            return nil
        } catch {
            return error
        }
    }

    /// Puts a connection into repair mode and captures its state. The caller must already have blocked incoming
    /// packets, because data that is acknowledged after the capture is lost. Throws, and closes the socket silently,
    /// unless the connection is in the ESTABLISHED state.
    ///
    /// - Parameter isBusy: Also accepts long queues and a half-closed connection, and blocks incoming packets itself,
    ///   which includes those of a peer on this machine.
    public init(capturing descriptor: consuming FileDescriptor, isBusy: Bool = false) throws(SystemError) {
        let raw = descriptor.raw
        try Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR, TCP_REPAIR_ON)
        if isBusy { try Socket.dropIncomingPackets(raw) }
        let info = try Self.tcpInfo(raw)
        guard let state = State(rawValue: info.tcpi_state), isBusy || state == .established else {
            throw SystemError("move a connection", code: ENOTCONN)
        }
        guard let local = Socket.localAddress(of: raw), let peer = Socket.peerAddress(of: raw) else {
            throw SystemError("move a connection")
        }
        let limit = isBusy ? TCPConnectionImage.maxBusyQueueBytes : TCPConnectionImage.maxQueueBytes
        let options = try Self.options(raw, info)
        let windows = try Self.get(raw, TCP_REPAIR_WINDOW, tcp_repair_window())
        let (received, unread) = try Self.contents(of: .receive, raw, Self.count(raw, UInt(FIONREAD)), limit: limit)
        // The kernel's counts include a FIN, which takes a sequence number.
        let (fin, unsentCount) = (state.hasQueuedFIN ? 1 : 0, try Self.count(raw, UInt(SIOCOUTQNSD)))
        let outstanding = try Self.count(raw, UInt(TIOCOUTQ)) - (state.hasUnacknowledgedFIN ? 1 : 0)
        let (written, unacknowledged) = try Self.contents(of: .send, raw, max(outstanding, 0), limit: limit)
        var image = TCPConnectionImage(
            local: local, peer: peer, options: options,
            windows: .init(
                sendWL1: windows.snd_wl1, send: windows.snd_wnd, maxWindow: windows.max_window,
                receive: windows.rcv_wnd,
                receiveUpdatedAt: windows.rcv_wup),
            sendSequence: written &- UInt32(unacknowledged.count + fin), unacknowledged: unacknowledged,
            unsentCount: min(max(unsentCount - fin, 0), unacknowledged.count),
            receiveSequence: received &- UInt32(unread.count), unread: unread)
        image.hasReceivedFIN = isBusy && Self.hasReceivedFIN(raw)
        image.hasSentFIN = state.hasQueuedFIN && unsentCount == 0
        self.image = image
        unsent = []
        self.descriptor = consume descriptor
    }

    /// Recreates a captured connection in this kernel. The local address need not be assigned to this machine yet.
    /// Until `resume`, nothing is sent and incoming packets are dropped, because the connection's state is incomplete.
    public init(restoring image: TCPConnectionImage) throws(SystemError) {
        let socket = try Socket.open(family: image.local.family)
        let raw = socket.raw
        try Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR, TCP_REPAIR_ON)
        try Socket.setTransparent(raw, isIPv4: image.local.ip.isIPv4)
        guard image.local.withSockaddr({ bind(raw, $0, $1) }) == 0 else {
            throw SystemError("bind", image.local.description)
        }
        try Socket.dropIncomingPackets(raw)
        try Self.setSequence(image.receiveSequence, of: .receive, raw)
        try Self.setSequence(image.sendSequence, of: .send, raw)
        try Self.setMaxSegmentSize(raw, to: image.options.maximumSegmentSize)
        guard image.peer.withSockaddr({ connect(raw, $0, $1) }) == 0 else {
            throw SystemError("restore the connection from", image.peer.description)
        }
        try Self.set(image.options, raw)
        let originalReceiveBufferSize = try Self.enlarge(.receiving, raw, toHold: image.unread.count)
        try Self.fill(.receive, raw, with: image.unread[...])
        try Self.shrink(.receiving, raw, to: originalReceiveBufferSize)
        originalSendBufferSize = try Self.enlarge(.sending, raw, toHold: image.unacknowledged.count)
        try Self.fill(.send, raw, with: image.unacknowledged.dropLast(image.unsentCount))
        let windows = tcp_repair_window(
            snd_wl1: image.windows.sendWL1, snd_wnd: image.windows.send, max_window: image.windows.maxWindow,
            rcv_wnd: image.windows.receive, rcv_wup: image.windows.receiveUpdatedAt)
        try Self.set(raw, TCP_REPAIR_WINDOW, windows)
        // While the send queue is selected, the FIN counts as sent. A received FIN cannot be restored, but reads end
        // in the same way after SHUT_RD.
        if image.hasSentFIN { shutdown(raw, Int32(SHUT_WR)) }
        if image.hasReceivedFIN { shutdown(raw, Int32(SHUT_RD)) }
        self.image = image
        unsent = image.unacknowledged.suffix(image.unsentCount)
        descriptor = consume socket
    }

    /// Leaves repair mode so that the connection continues on this machine. If there is unacknowledged data, a window
    /// probe immediately asks the peer what it has received. Call this at most once.
    ///
    /// - Parameter filter: Takes the place of the filter that drops all packets, so that none passes in between.
    public func resume(filter: [sock_filter]? = nil) throws(SystemError) -> FileDescriptor {
        guard let socket = descriptor.take() else { preconditionFailure("resumed twice") }
        let raw = socket.raw
        if let filter { try Socket.attachFilter(raw, filter) } else { try Self.acceptIncomingPackets(raw) }
        let mode = image.unacknowledged.isEmpty ? TCP_REPAIR_OFF_NO_WP : TCP_REPAIR_OFF
        try Self.endRepair(raw, mode)
        Socket.setNoDelay(raw)
        try Self.write(unsent, raw)
        Socket.limitUnsentBytes(raw)
        try Self.shrink(.sending, raw, to: originalSendBufferSize)
        return socket
    }

    /// Destroys the connection without notifying the peer, even if other descriptors refer to it.
    public func abandon() {
        guard let socket = descriptor.take() else { return }
        Self.abandon(socket.raw)
    }

    /// The parts of a TCP connection's state that the kernel only reveals in repair mode.
    public struct SequenceState: Sendable {
        /// The next sequence number to send.
        public var send: UInt32
        public var receive: UInt32
        /// The current value of the connection's TCP timestamp clock.
        public var timestamp: UInt32
        public var maximumSegmentSize: UInt32
    }

    /// Reads the sequence state of a live connection by briefly entering repair mode. Data that the kernel would send in
    /// those microseconds is treated as lost, and retransmitted.
    public static func sequenceState(of raw: Int32) throws(SystemError) -> SequenceState {
        try Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR, TCP_REPAIR_ON)
        defer { try? endRepair(raw, TCP_REPAIR_OFF_NO_WP) }
        return SequenceState(
            send: try sequence(of: .send, raw), receive: try sequence(of: .receive, raw),
            timestamp: try get(raw, TCP_TIMESTAMP, UInt32(0)),
            maximumSegmentSize: UInt32(clamping: try get(raw, TCP_MAXSEG, Int32(0))))
    }

    /// Returns the number of bytes in the receive queue and in the send queue.
    public static func queueLengths(of raw: Int32) throws(SystemError) -> (unread: Int, unacknowledged: Int) {
        (try count(raw, UInt(FIONREAD)), try count(raw, UInt(TIOCOUTQ)))
    }

    /// Returns the current value of the connection's TCP timestamp clock.
    public static func timestamp(of raw: Int32) throws(SystemError) -> UInt32 { try get(raw, TCP_TIMESTAMP, UInt32(0)) }

    /// Moves the timestamp clock of a running connection ahead, and returns its new value.
    public static func advanceTimestamp(of raw: Int32, by ticks: UInt32) throws(SystemError) -> UInt32 {
        try Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR, TCP_REPAIR_ON)
        defer { try? endRepair(raw, TCP_REPAIR_OFF_NO_WP) }
        return try setTimestamp(raw, toAtLeast: timestamp(of: raw) &+ ticks)
    }

    /// Since Linux 6.7, an odd value selects a clock that counts microseconds.
    @discardableResult
    private static func setTimestamp(_ raw: Int32, toAtLeast timestamp: UInt32) throws(SystemError) -> UInt32 {
        let even: UInt32 = (timestamp &+ 1) & ~1
        try set(raw, TCP_TIMESTAMP, even)
        return even
    }

    /// Whether the peer has half-closed the connection, which may have been before it was restored.
    public static func hasReceivedFIN(_ raw: Int32) -> Bool {
        Poll.wait(for: raw, .peerClosed, until: .zero).contains(.peerClosed)
    }

    /// Destroys the connection of `raw` without notifying the peer, even if other descriptors refer to it.
    public static func abandon(_ raw: Int32) {
        try? Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR, TCP_REPAIR_ON)
        Socket.abort(raw)
    }

    /// Leaves repair mode. Doing so clears the socket's address reuse flag, so the reuse options are set again to let
    /// other sockets listen on the port.
    private static func endRepair(_ raw: Int32, _ mode: Int32) throws(SystemError) {
        try Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR, mode)
        try Socket.set(raw, SOL_SOCKET, SO_REUSEADDR, 1)
        try Socket.set(raw, SOL_SOCKET, SO_REUSEPORT, 1)
    }

    // MARK: Capture

    private static func tcpInfo(_ raw: Int32) throws(SystemError) -> tcp_info {
        var info = tcp_info()
        var length = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(raw, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 else {
            throw SystemError("move a connection")
        }
        return info
    }

    private static func options(_ raw: Int32, _ info: tcp_info) throws(SystemError) -> TCPConnectionImage.Options {
        func has(_ option: Int32) -> Bool { Int32(info.tcpi_options) & option != 0 }
        let scales = TCPConnectionImage.WindowScales(
            sending: info.tcpi_snd_wscale, receiving: info.tcpi_rcv_wscale)
        return TCPConnectionImage.Options(
            maximumSegmentSize: UInt32(clamping: try get(raw, TCP_MAXSEG, Int32(0))),
            windowScales: has(TCPI_OPT_WSCALE) ? scales : nil,
            hasSelectiveAcknowledgements: has(TCPI_OPT_SACK),
            timestamp: has(TCPI_OPT_TIMESTAMPS) ? try get(raw, TCP_TIMESTAMP, UInt32(0)) : nil)
    }

    /// Returns the sequence number that follows the last byte of `queue`, and the `count` bytes in the queue.
    private static func contents(
        of queue: Queue, _ raw: Int32, _ count: Int, limit: Int
    ) throws(SystemError) -> (UInt32, [UInt8]) {
        let sequence = try sequence(of: queue, raw)
        guard count <= limit else { throw SystemError("move a connection", code: EMSGSIZE) }
        if count == 0 { return (sequence, []) }
        // The send queue holds whole segments, so it may start with bytes that are already acknowledged.
        let capacity = count + (queue == .send ? Int(UInt16.max) : 0)
        var bytes = [UInt8](repeating: 0, count: capacity)
        let peeked = retryingOnInterrupt { recv(raw, &bytes, capacity, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT)) }
        guard peeked >= count else { throw SystemError("move a connection", code: peeked < 0 ? errno : EMSGSIZE) }
        return (sequence, capacity == count ? bytes : Array(bytes[peeked - count..<peeked]))
    }

    private static func sequence(of queue: Queue, _ raw: Int32) throws(SystemError) -> UInt32 {
        try Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR_QUEUE, queue.rawValue)
        return try get(raw, TCP_QUEUE_SEQ, UInt32(0))
    }

    private static func count(_ raw: Int32, _ request: UInt) throws(SystemError) -> Int {
        var count: Int32 = 0
        guard ioctl(raw, request, &count) == 0 else { throw SystemError("move a connection") }
        return Int(count)
    }

    // MARK: Restore

    /// Undoes `Socket.dropIncomingPackets`, if it was called.
    public static func acceptIncomingPackets(_ raw: Int32) throws(SystemError) {
        do throws(SystemError) { try Socket.set(raw, SOL_SOCKET, SO_DETACH_FILTER, 0) } catch {
            // ENOENT is expected: only a restored socket has a packet filter to detach, not one that was captured on
            // this machine.
            if error.code != ENOENT { throw error }
        }
    }

    private static func setSequence(_ sequence: UInt32, of queue: Queue, _ raw: Int32) throws(SystemError) {
        try Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR_QUEUE, queue.rawValue)
        try set(raw, TCP_QUEUE_SEQ, sequence)
    }

    /// Sets the MSS, which `connect` uses to size segments. An MSS that is set later through the repair options only
    /// takes effect when the path changes, so segments would have the default size of 536 bytes (RFC 9293 section
    /// 3.7.1).
    private static func setMaxSegmentSize(_ raw: Int32, to bytes: UInt32) throws(SystemError) {
        let validRange: ClosedRange<UInt32> = 88...32767
        try Socket.set(
            raw, Int32(IPPROTO_TCP), TCP_MAXSEG, Int32(min(max(bytes, validRange.lowerBound), validRange.upperBound)))
    }

    private static func set(_ options: TCPConnectionImage.Options, _ raw: Int32) throws(SystemError) {
        // Set the window scales even if scaling was not negotiated. Otherwise the socket would use the scale that
        // `connect` chose to offer.
        let scales = options.windowScales ?? TCPConnectionImage.WindowScales(sending: 0, receiving: 0)
        var list = [
            tcp_repair_opt(opt_code: UInt32(TCPOPT_MAXSEG), opt_val: options.maximumSegmentSize),
            tcp_repair_opt(
                opt_code: UInt32(TCPOPT_WINDOW), opt_val: UInt32(scales.sending) | UInt32(scales.receiving) << 16),
        ]
        if options.hasSelectiveAcknowledgements {
            list.append(tcp_repair_opt(opt_code: UInt32(TCPOPT_SACK_PERMITTED), opt_val: 0))
        }
        if let timestamp = options.timestamp {
            list.append(tcp_repair_opt(opt_code: UInt32(TCPOPT_TIMESTAMP), opt_val: 0))
            try setTimestamp(raw, toAtLeast: timestamp)
        }
        let result = list.withUnsafeBytes {
            setsockopt(raw, Int32(IPPROTO_TCP), TCP_REPAIR_OPTIONS, $0.baseAddress!, socklen_t($0.count))
        }
        guard result == 0 else { throw SystemError("restore a connection's options") }
    }

    private static func fill(_ queue: Queue, _ raw: Int32, with bytes: ArraySlice<UInt8>) throws(SystemError) {
        try Socket.set(raw, Int32(IPPROTO_TCP), TCP_REPAIR_QUEUE, queue.rawValue)
        try write(bytes, raw)
    }

    /// Makes room for `count` bytes. Returns the previous size, or nil if that suffices.
    private static func enlarge(_ buffer: Socket.Buffer, _ raw: Int32, toHold count: Int) throws(SystemError) -> Int? {
        guard count > chunkBytes else { return nil }
        let size = try Socket.size(of: buffer, raw)
        try Socket.enlarge(raw, buffer, toHold: 2 * count)
        return size
    }

    /// Undoes `enlarge`, or the peer would fill the added room and each move would carry more than the last. The queued
    /// bytes stay.
    private static func shrink(_ buffer: Socket.Buffer, _ raw: Int32, to size: Int?) throws(SystemError) {
        guard let size else { return }
        // The kernel doubles the value, and turns the buffer's automatic tuning off.
        try Socket.enlarge(raw, buffer, toHold: size / 2)
        try? Socket.set(raw, SOL_SOCKET, bufferLock, 0)
    }

    /// Writes all of `bytes` or throws.
    private static func write(_ bytes: ArraySlice<UInt8>, _ raw: Int32) throws(SystemError) {
        var rest = bytes
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { bytes in
                retryingOnInterrupt {
                    Glibc.send(raw, bytes.baseAddress!, min(bytes.count, chunkBytes), Int32(MSG_NOSIGNAL))
                }
            }
            guard count > 0 else { throw SystemError("restore a connection's queues") }
            rest = rest.dropFirst(count)
        }
    }

    private static func get<Value: BitwiseCopyable>(
        _ raw: Int32, _ option: Int32, _ initial: Value
    ) throws(SystemError) -> Value {
        var value = initial
        var length = socklen_t(MemoryLayout<Value>.size)
        guard getsockopt(raw, Int32(IPPROTO_TCP), option, &value, &length) == 0 else {
            throw SystemError("getsockopt", "TCP/\(option)")
        }
        return value
    }

    private static func set<Value: BitwiseCopyable>(
        _ raw: Int32, _ option: Int32, _ value: Value
    ) throws(SystemError) {
        var value = value
        guard setsockopt(raw, Int32(IPPROTO_TCP), option, &value, socklen_t(MemoryLayout<Value>.size)) == 0 else {
            throw SystemError("setsockopt", "TCP/\(option)")
        }
    }
}
