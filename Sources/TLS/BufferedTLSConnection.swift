/// A TLS connection that works on memory instead of a socket and has its own buffers. The caller moves the ciphertext
/// to and from the network. Meant for threads with few connections.
package final class BufferedTLSConnection {
    package enum Role {
        case client
        case server
    }

    package enum State: Equatable {
        case handshake
        case open
        /// The peer has sent close_notify.
        case closed
    }

    package private(set) var state = State.handshake
    /// The reason why the last call failed, described from the point of view of a TLS client.
    package private(set) var serverFault: OutboundTLSFailure?
    private let wire: SharedBIO
    private let link: SSLHandle
    private var unsent: [UInt8] = []

    /// The maximum plaintext size of a TLS record (RFC 8446, section 5.1).
    private static let recordBytes = 16 << 10
    /// The bytes that a TLS record adds: header, content type and authentication tag (RFC 8446, section 5.2).
    private static let recordOverhead = 22
    /// The size of the output buffer, which must hold one handshake flight including its certificates.
    private static let wireBytes = 64 << 10

    /// Creates a mutual TLS connection between two nodes, or between an operator and a node.
    package init(_ context: ClusterTLSContext, _ role: Role) throws(TLSError) {
        wire = try SharedBIO(capacity: Self.wireBytes)
        guard let link = SSLHandle(role, of: context, on: wire) else {
            throw .noted("cannot start TLS on a connection")
        }
        self.link = link
    }

    /// Creates a client connection. `address` is the server's numeric IP address without a port.
    package init(dialling address: String, as client: TLSClientContext, offering offer: ApplicationProtocol.Offer = .none)
        throws(TLSError)
    {
        wire = try SharedBIO(capacity: Self.wireBytes)
        guard let link = SSLHandle(dialling: address, as: client, on: wire, offering: offer) else {
            throw .noted("cannot start TLS on a connection")
        }
        self.link = link
    }

    deinit { link.free() }

    /// Starts the handshake. Only a client produces output at this point.
    package func begin() throws(TLSError) {
        defer { takeFromWire() }
        try shakeHands()
    }

    /// Processes ciphertext from the peer and passes the decrypted data to `plaintext` in chunks. Call `takeOutput`
    /// afterwards even if this throws, because the output may contain an alert.
    package func receive(
        _ bytes: UnsafeRawBufferPointer, into plainText: (UnsafeRawBufferPointer) -> Void
    ) throws(TLSError) {
        wire.offer(bytes)
        defer { takeFromWire() }
        if state == .handshake { try shakeHands() }
        if state == .open { try decrypt(plainText) }
    }

    /// Encrypts the data and queues it for `takeOutput`. The handshake must be complete.
    package func send(_ plainText: [UInt8]) throws(TLSError) {
        precondition(state != .handshake, "nothing is sent before the other end is known")
        var rest = plainText[...]
        while !rest.isEmpty {
            guard rest.prefix(Self.recordBytes).withUnsafeBytes(link.write) else { throw .noted("cannot encrypt") }
            takeFromWire()
            rest = rest.dropFirst(Self.recordBytes)
        }
    }

    /// Passes the pending ciphertext, if any, to `body`, which must send it to the peer.
    package func takeOutput(_ body: (UnsafeRawBufferPointer) -> Void) {
        if unsent.isEmpty { return }
        unsent.withUnsafeBytes(body)
        unsent = []
    }

    /// Returns an upper bound on the ciphertext size for a plaintext of the given size.
    package static func wireBytes(of plainBytes: Int) -> Int {
        plainBytes + (plainBytes / recordBytes + 1) * recordOverhead
    }

    package var applicationProtocol: ApplicationProtocol? { link.applicationProtocol }

    /// The subjectAltName URIs of the peer's certificate. Empty until the certificate has been received.
    package var peerURIs: [String] { link.peerURIs }

    /// Moves the BIO's output to `pendingOutput` and drops its input, which has been consumed or is no longer needed.
    private func takeFromWire() {
        wire.offer(UnsafeRawBufferPointer(start: nil, count: 0))
        unsent += wire.output
        wire.clear()
    }

    private func shakeHands() throws(TLSError) {
        switch link.shakeHands() {
        case .done: state = .open
        case .waits: break
        case .failed: throw fail()
        }
    }

    private func decrypt(_ plainText: (UnsafeRawBufferPointer) -> Void) throws(TLSError) {
        let end = withUnsafeTemporaryAllocation(byteCount: Self.recordBytes, alignment: 16) { buffer in
            while true {
                switch link.read(into: buffer) {
                case .bytes(let count): plainText(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
                case let end: return end
                }
            }
        }
        switch end {
        case .bytes, .nothing: break
        case .end: state = .closed
        case .failed: throw fail()
        }
    }

    private func fail() -> TLSError {
        serverFault = link.serverFault
        return link.failure
    }
}
