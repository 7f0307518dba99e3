import CLinux
import Glibc
import Posix
import TLS

/// One inbound or outbound TCP connection to another node.
final class PeerConnection {
    enum Purpose: Equatable {
        /// An outbound connection. It carries Raft messages to the peer, and only receives the handshake reply or a
        /// refusal.
        case dialed(NodeID, RaftMessage.Lane)
        /// A connection attempt that tests whether the peer of a stalled lane is reachable. It may become the lane.
        case probe(NodeID, RaftMessage.Lane)
        /// An inbound connection that has not sent its hello yet.
        case unidentified
        /// An inbound connection that has completed the handshake.
        case accepted(NodeID, RaftMessage.Lane)

        var lane: RaftMessage.Lane {
            switch self {
            case .dialed(_, let lane), .probe(_, let lane), .accepted(_, let lane): lane
            case .unidentified: .control
            }
        }
    }

    enum Phase: Equatable {
        case connecting
        case tlsHandshake
        case handshake
        /// An inbound connection has been welcomed, and its next frame must be the peer's start history.
        case awaitingStartHistory
        /// An inbound bulk connection has sent this start history, which does not show the peer's version.
        case awaitingControlLane(NodeStartHistoryMessage)
        case open
    }

    let token: UInt64
    let address: SocketAddress
    var purpose: Purpose
    var phase: Phase
    /// The deadline for completing the handshake, or nil once it is complete.
    var deadline: Instant?
    var parser = PeerFrameParser()
    var output: PeerSendQueue
    var session: InMemoryTLSConnection?
    /// The value of `PeerTransport.handshakeStepCount` when this unauthenticated connection last got a handshake step,
    /// so that the one that has waited longest goes next.
    var lastServedStep: UInt64 = 0
    /// Whether the connection's first bytes have been checked for a `NonRaftConnectionPreface`, which marks traffic
    /// that is not Raft.
    var isPrefaceChecked = false
    var isRemoved = false
    /// Whether the socket is registered with the poller for writability.
    var awaitsWritable = false
    /// Whether anything was written since the kernel was last found to have no unacknowledged segments.
    var mayHaveUnacknowledgedData = false
    /// The encoded frames that wait for a stalled connection to recover or for its replacement to open, or nil if
    /// frames are sent at once. They are not encrypted yet, so either connection can send them.
    private var held: (frames: [[UInt8]], bytes: Int)?
    private let socket: FileDescriptor

    /// The maximum number of bytes to read at a time from a peer's control connection, which carries heartbeats and
    /// votes, so that one peer cannot starve the others.
    private static let controlReadLimit = 256 << 10
    private static let bulkReadLimit = 1 << 20

    init(
        _ socket: consuming FileDescriptor, token: UInt64, address: SocketAddress, purpose: Purpose,
        phase: Phase, deadline: Instant, queueLimit: Int, session: InMemoryTLSConnection? = nil
    ) {
        self.socket = socket
        self.token = token
        self.address = address
        self.purpose = purpose
        self.phase = phase
        self.deadline = deadline
        self.session = session
        output = PeerSendQueue(limit: queueLimit)
    }

    var descriptor: Int32 { socket.raw }

    var lane: RaftMessage.Lane { purpose.lane }

    /// Whether further frames must stay unread.
    var isPaused: Bool { if case .awaitingControlLane = phase { true } else { false } }

    var isDialed: Bool {
        switch purpose {
        case .dialed, .probe: true
        case .unidentified, .accepted: false
        }
    }

    /// Whether the remote end has yet to prove its identity. Its input may be a TLS handshake, which costs far more
    /// than any message.
    var isUnauthenticated: Bool { purpose == .unidentified || phase == .tlsHandshake }

    func hasPeer(_ node: NodeID) -> Bool {
        switch purpose {
        case .dialed(let peer, _), .probe(let peer, _), .accepted(let peer, _): peer == node
        case .unidentified: false
        }
    }

    enum ReadResult {
        case open
        case closed
        case failed(SystemError)
        case tlsFailed(TLSError)
    }

    var usesTLS: Bool { session != nil }

    /// Whether the TLS handshake is complete or TLS is not in use.
    var canSendFrames: Bool { session?.state != .handshake }

    /// Returns whether the peer's certificate was issued for `name`. It is always true without TLS.
    func isCertified(as name: CertificateNodeName) -> Bool { session.map { $0.peerURIs.contains(name.uri) } ?? true }

    var peerKeyHash: PublicKeyHash? { session?.peerKey?.hash }

    /// Continues an inbound connection without TLS. Nothing may have been read from it yet.
    func switchToPlaintext() {
        session = nil
        phase = .handshake
    }

    var certificateURIs: String { session?.peerURIs.joined(separator: ", ") ?? "" }

    /// Queues a complete frame. Returns false, and queues nothing, if the frame does not fit.
    @discardableResult
    func queue(_ frame: PeerFrameBody) -> Bool {
        let bytes = frame.encoded()
        if case .hello = frame { return queue(encoded: bytes) }
        guard let heldBytes = held?.bytes else { return queue(encoded: bytes) }
        guard output.hasCapacity(for: heldBytes + bytes.count) else { return false }
        held?.frames.append(bytes)
        held?.bytes += bytes.count
        return true
    }

    var isHolding: Bool { held != nil }

    func startHolding() { held = held ?? ([], 0) }

    /// Queues the held frames, behind `first`.
    func stopHolding(after first: PeerFrameBody? = nil) {
        let frames = held.take()?.frames ?? []
        if let first { queue(first) }
        for bytes in frames { _ = queue(encoded: bytes) }
    }

    /// Starts holding, with the frames of the connection that this one replaces unless they would lose their encryption.
    func takeHeldFrames(of replaced: PeerConnection) {
        if usesTLS || !replaced.usesTLS { held = replaced.held.take() }
        startHolding()
    }

    private func queue(encoded bytes: [UInt8]) -> Bool {
        guard let session else {
            guard output.hasCapacity(for: bytes.count) else { return false }
            output.append(bytes)
            return true
        }
        guard canSendFrames, output.hasCapacity(for: InMemoryTLSConnection.maxCiphertextBytes(for: bytes.count)) else {
            return false
        }
        do throws(TLSError) { try session.send(bytes) } catch { return false }
        queueTLSOutput()
        return true
    }

    /// Starts the TLS handshake if the connection uses TLS.
    func startTLS() throws(TLSError) {
        try session?.startHandshake()
        queueTLSOutput()
    }

    /// Writes as much queued output as the socket accepts without blocking.
    func flush() throws(SystemError) {
        mayHaveUnacknowledgedData = true
        try output.flush(into: descriptor)
    }

    /// Makes a best-effort attempt to send a frame that explains why the connection is about to be closed.
    func sendFinalFrame(_ frame: PeerFrameBody) {
        if canSendFrames { queue(frame) }
        try? flush()
    }

    /// Sends a final frame unencrypted, for a peer that does not speak TLS.
    func sendFinalPlaintextFrame(_ frame: PeerFrameBody) {
        output = PeerSendQueue(limit: frame.encoded().count)
        output.append(frame.encoded())
        try? flush()
    }

    private func queueTLSOutput() { session?.takeOutput { output.append($0) } }

    /// Reads the available bytes into the frame parser, up to the connection's read limit. `scratch` is a temporary
    /// buffer.
    func read(using scratch: UnsafeMutableRawBufferPointer) -> ReadResult {
        var budget = lane == .bulk ? Self.bulkReadLimit : Self.controlReadLimit
        while budget > 0 {
            let count = retryingOnInterrupt { recv(descriptor, scratch.baseAddress!, scratch.count, 0) }
            if count == 0 { return .closed }
            if count < 0 { return errno == EAGAIN ? .open : .failed(SystemError("receive")) }
            let bytes = UnsafeRawBufferPointer(rebasing: scratch[..<count])
            do throws(TLSError) { try ingest(bytes) } catch { return .tlsFailed(error) }
            if session?.state == .closed { return .closed }
            budget -= count
            if count < scratch.count { return .open }
        }
        return .open
    }

    private func ingest(_ bytes: UnsafeRawBufferPointer) throws(TLSError) {
        guard let session else { return parser.append(bytes) }
        // Queue the TLS output even if receiving throws, because an alert tells the peer what went wrong.
        defer { queueTLSOutput() }
        try session.receive(bytes) { parser.append($0) }
    }

    /// Makes the kernel abort the connection if sent data stays unacknowledged for `timeout` (TCP_USER_TIMEOUT).
    func setUserTimeout(_ timeout: Nanoseconds) {
        try? Socket.set(descriptor, Int32(IPPROTO_TCP), TCP_USER_TIMEOUT, Int32(timeout.count / 1_000_000))
    }
}
