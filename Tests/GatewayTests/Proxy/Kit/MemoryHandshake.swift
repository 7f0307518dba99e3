import TLS

/// Runs a TLS handshake between a client and a listener in memory, without sockets.
final class MemoryHandshake {
    private let settings: (TLSClient, TLSServer)
    private let wires: (client: TLSWire, server: TLSWire)
    private let client: TLSLink
    private let server: TLSLink
    /// The listener's handshake error, if any. `explanation` is the message that the operator would see.
    private(set) var fault: HandshakeFault?
    private(set) var explanation = ""

    init(_ client: TLSClient, _ server: TLSServer, resuming session: TLSClientSession? = nil) throws {
        settings = (client, server)
        wires = (try TLSWire(capacity: 1 << 20), try TLSWire(capacity: 1 << 20))
        guard let near = TLSLink(dialling: "127.0.0.1", as: client, on: wires.client),
            let far = TLSLink(serving: server, on: wires.server)
        else { throw SecureEnd.Failure.broken }
        self.client = near
        self.server = far
        if let session { near.resume(session) }
        var bytes: [UInt8] = []
        for _ in 0..<4 {
            bytes = Self.step(near, wires.client, bytes) { _ in }
            bytes = Self.step(far, wires.server, bytes) { [self] fault in
                if self.fault == nil {
                    self.fault = fault
                    explanation = far.explain(fault)
                }
            }
        }
    }

    deinit {
        client.free()
        server.free()
    }

    var isResumed: Bool { server.isResumed }
    var session: TLSClientSession? { client.takeSession() }

    /// The subject of the client certificate, as it would be forwarded to backends.
    var subject: String {
        withUnsafeTemporaryAllocation(byteCount: TLSLink.subjectBytes, alignment: 1) { buffer in
            let count = server.peerSubject(into: buffer)
            return String(decoding: UnsafeRawBufferPointer(rebasing: buffer[..<count]), as: UTF8.self)
        }
    }

    /// Feeds the peer's bytes to one side and returns that side's output.
    private static func step(
        _ link: TLSLink, _ wire: TLSWire, _ bytes: [UInt8], failed: (HandshakeFault) -> Void
    ) -> [UInt8] {
        bytes.withUnsafeBytes { bytes in
            wire.offer(bytes)
            switch link.shakeHands() {
            case .failed(let fault): failed(fault)
            case .waits: break
            case .done:
                // Session tickets arrive after the handshake.
                withUnsafeTemporaryAllocation(byteCount: 1 << 10, alignment: 1) { _ = link.read(into: $0) }
            }
            wire.offer(UnsafeRawBufferPointer(start: nil, count: 0))
        }
        defer { wire.clear() }
        return Array(wire.output)
    }
}
