import TLS

/// A client and a listener that shake hands without a network.
final class MemoryHandshake {
    private let settings: (TLSClient, TLSServer)
    private let wires: (client: TLSWire, server: TLSWire)
    private let client: TLSLink
    private let server: TLSLink
    /// What the listener has against it, and how it tells the operator.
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

    /// The subject that backends would be told.
    var subject: String {
        withUnsafeTemporaryAllocation(byteCount: TLSLink.subjectBytes, alignment: 1) { buffer in
            let count = server.peerSubject(into: buffer)
            return String(decoding: UnsafeRawBufferPointer(rebasing: buffer[..<count]), as: UTF8.self)
        }
    }

    /// One end takes what the other has sent, and answers.
    private static func step(
        _ link: TLSLink, _ wire: TLSWire, _ bytes: [UInt8], failed: (HandshakeFault) -> Void
    ) -> [UInt8] {
        bytes.withUnsafeBytes { bytes in
            wire.offer(bytes)
            switch link.shakeHands() {
            case .failed(let fault): failed(fault)
            case .waits: break
            case .done:
                // Tickets come behind the handshake.
                withUnsafeTemporaryAllocation(byteCount: 1 << 10, alignment: 1) { _ = link.read(into: $0) }
            }
            wire.offer(UnsafeRawBufferPointer(start: nil, count: 0))
        }
        defer { wire.clear() }
        return Array(wire.output)
    }
}
