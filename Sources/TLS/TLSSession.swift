/// One secured connection, without a socket: bytes of the wire go in and come out, and so does the plain text. For
/// connections whose threads have few of them; each has a wire of its own.
package final class TLSSession {
    package enum Role {
        /// The end that dialled.
        case client
        case server
    }

    package enum State: Equatable {
        case handshake
        case open
        /// The other end has said that nothing more comes.
        case closed
    }

    package private(set) var state = State.handshake
    /// Why the last call failed, in the words for a server that was dialled.
    package private(set) var serverFault: ServerFault?
    private let wire: TLSWire
    private let link: TLSLink
    /// For the other end.
    private var unsent: [UInt8] = []

    /// The largest plain text of a record (RFC 8446, section 5.1).
    private static let recordBytes = 16 << 10
    /// What a record adds: header, content type and tag (RFC 8446, section 5.2).
    private static let recordOverhead = 22
    /// What a handshake says at once, certificates included.
    private static let wireBytes = 64 << 10

    /// Between nodes, or between a node and who operates it.
    package init(_ context: TLSContext, _ role: Role) throws(TLSFailure) {
        wire = try TLSWire(capacity: Self.wireBytes)
        guard let link = TLSLink(role, of: context, on: wire) else {
            throw .noted("cannot start TLS on a connection")
        }
        self.link = link
    }

    /// To a server at `address`, which is numeric and without a port.
    package init(dialling address: String, as client: TLSClient, offering offer: ApplicationProtocol.Offer = .none)
        throws(TLSFailure)
    {
        wire = try TLSWire(capacity: Self.wireBytes)
        guard let link = TLSLink(dialling: address, as: client, on: wire, offering: offer) else {
            throw .noted("cannot start TLS on a connection")
        }
        self.link = link
    }

    deinit { link.free() }

    /// Sets the handshake going; only the client has something to say at first.
    package func begin() throws(TLSFailure) {
        defer { takeFromWire() }
        try shakeHands()
    }

    /// Takes what came from the wire, and hands over the plain text in it, piece by piece. What is to be sent in
    /// answer, an alert included, comes from `takeOutput`, after an error too.
    package func receive(
        _ bytes: UnsafeRawBufferPointer, into plainText: (UnsafeRawBufferPointer) -> Void
    ) throws(TLSFailure) {
        wire.offer(bytes)
        defer { takeFromWire() }
        if state == .handshake { try shakeHands() }
        if state == .open { try decrypt(plainText) }
    }

    /// Encrypts; only when open.
    package func send(_ plainText: [UInt8]) throws(TLSFailure) {
        precondition(state != .handshake, "nothing is sent before the other end is known")
        var rest = plainText[...]
        while !rest.isEmpty {
            guard rest.prefix(Self.recordBytes).withUnsafeBytes(link.write) else { throw .noted("not encrypted") }
            takeFromWire()
            rest = rest.dropFirst(Self.recordBytes)
        }
    }

    /// What has to go to the wire.
    package func takeOutput(_ body: (UnsafeRawBufferPointer) -> Void) {
        if unsent.isEmpty { return }
        unsent.withUnsafeBytes(body)
        unsent = []
    }

    /// At the most so many bytes go to the wire for a plain text of this size.
    package static func wireBytes(of plainBytes: Int) -> Int {
        plainBytes + (plainBytes / recordBytes + 1) * recordOverhead
    }

    /// The protocol that the server chose by ALPN.
    package var applicationProtocol: ApplicationProtocol? { link.applicationProtocol }

    /// The URIs in the certificate of the other end, once that is known.
    package var peerURIs: [String] { link.peerURIs }

    /// What was offered to the wire has been read, or is of no use any more.
    private func takeFromWire() {
        wire.offer(UnsafeRawBufferPointer(start: nil, count: 0))
        unsent += wire.output
        wire.clear()
    }

    private func shakeHands() throws(TLSFailure) {
        switch link.shakeHands() {
        case .done: state = .open
        case .waits: break
        case .failed: throw fail()
        }
    }

    private func decrypt(_ plainText: (UnsafeRawBufferPointer) -> Void) throws(TLSFailure) {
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

    private func fail() -> TLSFailure {
        serverFault = link.serverFault
        return link.failure
    }
}
