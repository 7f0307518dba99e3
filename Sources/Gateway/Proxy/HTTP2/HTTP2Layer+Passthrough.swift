import HTTP
import Model
import Posix
import TLS
import VirtualIPConnections

/// The I/O operations that a worker can call for any connection or stream. HTTP/2 streams are handled here, and
/// everything else is passed to the TLS layer below, or to its engine if it concerns only the socket.
extension HTTP2Layer where Base: ~Copyable {
    @inline(__always)
    mutating func receive(_ slot: ConnectionSlot, limit: Int) {
        if let stream = findStream(slot) { return requestReceive(stream, limit: limit, more: false) }
        // Read less while memory is short, to bound the data that is buffered for slow clients.
        let isLowOnMemory = store.pointee.pool.isUnderPressure
        base.receive(slot, limit: isLowOnMemory ? min(limit, ReceiveBufferLayout.headCapacity) : limit)
    }

    @inline(__always)
    mutating func receiveMore(_ slot: ConnectionSlot) {
        guard let stream = findStream(slot) else { return base.receiveMore(slot) }
        requestReceive(stream, limit: ReceiveBufferLayout.headCapacity, more: true)
    }

    @inline(__always)
    mutating func unread(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) {
        guard let stream = findStream(slot) else { return base.unread(slot, bytes) }
        if !bytes.isEmpty { stream.pointee.unread = store.pointee.pool.acquire(copying: bytes) }
    }

    @inline(__always)
    mutating func send(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> SendOutcome {
        guard let stream = findStream(slot) else { return base.send(slot, bytes) }
        return send(bytes, on: stream)
    }

    @inline(__always)
    mutating func watchForPeerClose(_ slot: ConnectionSlot) {
        if findStream(slot) == nil { base.base.watchForPeerClose(slot) }
    }

    /// Starts a splice, or returns false if either slot is an HTTP/2 stream, whose data must be framed.
    @inline(__always)
    mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        findStream(source) == nil && findStream(target) == nil && base.splice(source, to: target, count: count)
    }

    @inline(__always)
    func unsplicedBytes(_ source: ConnectionSlot) -> UInt64 {
        findStream(source) == nil ? base.base.unsplicedBytes(source) : 0
    }

    mutating func cancelSplice(_ source: ConnectionSlot) { base.base.cancelSplice(source) }

    func isSpliceBlockedOnTarget(_ source: ConnectionSlot) -> Bool { base.base.isSpliceBlockedOnTarget(source) }

    @inline(__always)
    mutating func flushSends(_ slot: ConnectionSlot) {
        guard connectionCount > 0 else { return base.flushSends(slot) }
        if let connection = findStream(slot)?.pointee.connection ?? findConnection(slot) { flushConnection(connection) }
        if findStream(slot) == nil { base.flushSends(slot) }
    }

    @inline(__always)
    func unsentBytes(_ slot: ConnectionSlot) -> Int {
        guard let stream = findStream(slot) else { return base.unsentBytes(slot) }
        // A closing stream also has to wait for its connection's unsent output.
        let connectionBacklog = stream.pointee.flags.contains(.closing) ? base.unsentBytes(connectionSlot(slot)) : 0
        guard isBackpressured(stream) else { return connectionBacklog }
        // A caller that sees unsent bytes may wait for them to drain, so arrange for it to get a `sent` event.
        stream.pointee.flags.insert(.awaitsSent)
        return connectionBacklog + stream.pointee.outputCount
    }

    @inline(__always)
    func mayHaveInput(_ slot: ConnectionSlot) -> Bool {
        guard let stream = findStream(slot) else { return base.mayHaveInput(slot) }
        return stream.pointee.hasNewInput || !stream.pointee.unread.isEmpty
    }

    mutating func finishSending(_ slot: ConnectionSlot) {
        if let stream = findStream(slot) { return finishSending(on: stream) }
        endHTTP2(slot)
        base.finishSending(slot)
    }

    mutating func close(_ slot: ConnectionSlot, _ mode: CloseMode) {
        if let stream = findStream(slot) { return close(stream) }
        endHTTP2(slot)
        base.close(slot, mode)
    }

    mutating func closeWhenSent(_ slot: ConnectionSlot) {
        if let stream = findStream(slot) { return closeWhenSent(stream) }
        endHTTP2(slot)
        base.closeWhenSent(slot)
    }

    // MARK: Queries that a stream forwards to its connection

    @inline(__always)
    private func connectionSlot(_ slot: ConnectionSlot) -> ConnectionSlot {
        findStream(slot)?.pointee.connection.pointee.slot ?? slot
    }

    func localAddress(_ slot: ConnectionSlot) -> SocketAddress? { Socket.localAddress(of: descriptor(slot)) }
    func identity(_ slot: ConnectionSlot) -> ClientIdentity { base.identity(connectionSlot(slot)) }
    func tlsState(_ slot: ConnectionSlot) -> UnsafeMutablePointer<TLSConnectionState>? {
        base.findChannel(connectionSlot(slot))
    }
    func descriptor(_ slot: ConnectionSlot) -> Int32 { base.base.descriptor(connectionSlot(slot)) }

    // MARK: Operations that never apply to streams

    mutating func accept(on listener: ListenerID, descriptor: Int32) throws(SystemError) {
        try base.base.accept(on: listener, descriptor: descriptor)
    }

    mutating func pauseAccepting(on listener: ListenerID) { base.base.pauseAccepting(on: listener) }
    mutating func resumeAccepting(on listener: ListenerID) { base.base.resumeAccepting(on: listener) }
    mutating func finishAccepting(on listener: ListenerID) { base.base.finishAccepting(on: listener) }
    mutating func removeListener(_ listener: ListenerID) { base.base.removeListener(listener) }
    mutating func adopt(_ descriptor: Int32, as slot: ConnectionSlot) throws(SystemError) {
        try base.base.adopt(descriptor, as: slot)
    }
    mutating func relay(_ source: ConnectionSlot, to target: ConnectionSlot) { base.relay(source, to: target) }
    mutating func detach(_ slot: ConnectionSlot) { base.detach(slot) }
    mutating func takeDetached(_ slot: ConnectionSlot) -> DetachedSocket { base.takeDetached(slot) }
    func bufferedSocket(_ slot: ConnectionSlot) -> TunnelBaseline.BufferedSocket? { base.base.bufferedSocket(slot) }
    mutating func flushSendsBeforeFIN(_ slot: ConnectionSlot) { base.base.flushSendsBeforeFIN(slot) }
    mutating func markShared(_ slot: ConnectionSlot) { base.base.markShared(slot) }
    var isDrained: Bool { base.base.isDrained }
    mutating func stop() { base.base.stop() }

    mutating func startTLS(_ slot: ConnectionSlot, with server: TLSServerContext, peer: SocketAddress) {
        base.startTLS(slot, with: server, peer: peer)
    }

    func canExportTLS(_ slot: ConnectionSlot) -> Bool { base.canExportTLS(slot) }

    /// Puts back bytes as they came from the socket, so that they pass through TLS if the connection uses it.
    mutating func unreadFromSocket(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) {
        base.base.unread(slot, bytes)
    }

    func isAwaitingHandshake(_ slot: ConnectionSlot) -> Bool { base.isAwaitingHandshake(slot) }
    func reportHandshake(_ slot: ConnectionSlot) { base.reportHandshake(slot) }

    mutating func continueTLS(
        _ slot: ConnectionSlot, _ session: MigratedTLSSession, with server: TLSServerContext, peer: SocketAddress
    ) -> Bool {
        base.continueTLS(slot, session, with: server, peer: peer)
    }

    func applicationProtocol(_ slot: ConnectionSlot) -> ApplicationProtocol? { base.applicationProtocol(slot) }

    // MARK: Backend connections

    mutating func connect(_ slot: ConnectionSlot, to address: CompiledBackendAddress, from source: IPAddress?)
        throws(SystemError)
    {
        try base.base.connect(slot, to: address, from: source)
    }

    mutating func startTLS(
        _ slot: ConnectionSlot, asClient client: TLSClientContext, at address: CompiledBackendAddress,
        after preamble: UnsafeRawBufferPointer,
        resuming session: TLSClientSession?, offering protocols: ApplicationProtocol.Offer = .none
    ) {
        base.startTLS(
            slot, asClient: client, at: address, after: preamble, resuming: session, offering: protocols)
    }

    @inline(__always)
    mutating func markReused(_ slot: ConnectionSlot) { base.base.markReused(slot) }
    @inline(__always)
    func isTainted(_ slot: ConnectionSlot) -> Bool { findStream(slot) == nil && base.base.isTainted(slot) }
    func isHandshaking(_ slot: ConnectionSlot) -> Bool { base.isHandshaking(slot) }
    func backendTLSError(_ slot: ConnectionSlot) -> OutboundTLSFailure? { base.backendTLSError(slot) }
    func omitCloseNotify(_ slot: ConnectionSlot) { base.omitCloseNotify(slot) }

    func wasTruncated(_ slot: ConnectionSlot) -> Bool { base.wasTruncated(slot) }
    func markTunnel(_ slot: ConnectionSlot) { base.markTunnel(slot) }
    func takeSession(_ slot: ConnectionSlot) -> TLSClientSession? { base.takeSession(slot) }

    var handshakes: TLSHandshakeReporter {
        get { base.handshakes }
        set { base.handshakes = newValue }
    }
}
