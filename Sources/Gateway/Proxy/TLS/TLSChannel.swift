import Posix
import TLS

/// The state that `TLSLayer` keeps for one TLS connection.
struct TLSChannel {
    enum State {
        /// The handshake has not started: no ClientHello has been processed from a client or sent to a backend.
        case silent
        case handshake
        case open
        /// The peer has sent close_notify.
        case ended
        /// TLS or the underlying connection has failed or ended, so nothing more can be read.
        case broken
    }

    /// The gateway's role in the handshake, with its TLS configuration. The configuration is retained until the channel
    /// is freed, because OpenSSL calls back into it or the connection pool compares its identity.
    enum TLSRole {
        /// The gateway is the TLS server, and the peer is a client.
        case serves(Unmanaged<TLSServerContext>)
        /// The gateway is the TLS client, and the peer is a backend.
        case dials(Unmanaged<TLSClientContext>)
    }

    let role: TLSRole
    let peer: SocketAddress
    var link: SSLHandle?
    var state = State.silent
    /// Decrypted bytes that the next receive delivers first.
    var unread = PooledBuffer.none
    /// For a backend, the cleartext bytes to send before the handshake. For a client, its ClientHello while it waits in
    /// the handshake queue.
    var preamble = PooledBuffer.none
    /// The subject of the client's certificate, in the form that is forwarded to backends.
    var subject = PooledBuffer.none
    /// The size limit of the worker's pending receive.
    var receiveLimit = 0
    var wantsReceive = false
    var hasSaidEnd = false
    /// True if the pending receive completes only when new bytes arrive, not for bytes that the worker put back.
    var wantsMore = false
    /// True while the slot is in the list of channels that can make progress without an I/O event.
    var isQueued = false
    /// True if the connection ended without a close_notify from the peer.
    var isCutOff = false
    /// The total number of bytes handed to the engine, including the handshake and any preamble.
    var sentWire: UInt64 = 0
    /// The reason why TLS with a backend failed, whichever side rejected the other.
    var fault: OutboundTLSFailure?

    init(serving server: TLSServerContext, peer: SocketAddress) {
        role = .serves(.passRetained(server))
        self.peer = peer
    }

    /// Creates the channel for a backend connection. `link` is nil if OpenSSL could not allocate it.
    init(dialling client: TLSClientContext, peer: SocketAddress, link: SSLHandle?) {
        role = .dials(.passRetained(client))
        self.peer = peer
        self.link = link
    }

    var isDialled: Bool {
        switch role {
        case .serves: false
        case .dials: true
        }
    }

    var isClientUnfinished: Bool { !isDialled && (state == .handshake || state == .silent && !preamble.isEmpty) }

    /// Frees the OpenSSL connection and releases the retained TLS configuration.
    func free() {
        link?.free()
        switch role {
        case .serves(let server): server.release()
        case .dials(let client): client.release()
        }
    }
}
