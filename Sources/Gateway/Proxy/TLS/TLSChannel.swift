import Posix
import TLS

/// The state that `TLSLayer` keeps for one TLS connection.
struct TLSChannel {
    enum State {
        /// The handshake has not started: no ClientHello has been processed from a client or sent to a backend.
        case initial
        case handshake
        case open
        /// The peer has sent close_notify.
        case peerClosed
        /// TLS or the underlying connection has failed or ended, so nothing more can be read.
        case failed
    }

    /// The gateway's role in the handshake, with its TLS configuration. The configuration is retained until the channel
    /// is freed, because OpenSSL calls back into it or the connection pool compares its identity.
    enum TLSRole {
        /// The gateway is the TLS server, and the peer is a client.
        case server(Unmanaged<TLSServerContext>)
        /// The gateway is the TLS client, and the peer is a backend.
        case client(Unmanaged<TLSClientContext>)
    }

    let role: TLSRole
    let peer: SocketAddress
    var link: SSLHandle?
    var state = State.initial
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
    var hasSentCloseNotify = false
    /// True if the pending receive completes only when new bytes arrive, not for bytes that the worker put back.
    var wantsMore = false
    /// True while the slot is in the list of channels that can make progress without an I/O event.
    var isQueued = false
    /// True if the connection ended without a close_notify from the peer.
    var wasTruncated = false
    /// The total number of bytes handed to the engine, including the handshake and any preamble.
    var ciphertextBytesSent: UInt64 = 0
    /// The reason why TLS with a backend failed, whichever side rejected the other.
    var backendError: OutboundTLSFailure?

    init(asServer server: TLSServerContext, peer: SocketAddress) {
        role = .server(.passRetained(server))
        self.peer = peer
    }

    /// Creates the channel for a backend connection. `link` is nil if OpenSSL could not allocate it.
    init(asClient client: TLSClientContext, peer: SocketAddress, link: SSLHandle?) {
        role = .client(.passRetained(client))
        self.peer = peer
        self.link = link
    }

    var isBackend: Bool {
        switch role {
        case .server: false
        case .client: true
        }
    }

    var isClientHandshakePending: Bool { !isBackend && (state == .handshake || state == .initial && !preamble.isEmpty) }

    /// Frees the OpenSSL connection and releases the retained TLS configuration.
    func free() {
        link?.free()
        switch role {
        case .server(let server): server.release()
        case .client(let client): client.release()
        }
    }
}
