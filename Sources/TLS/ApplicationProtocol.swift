import COpenSSL

/// The application protocol that a TLS handshake negotiates through ALPN (RFC 7301).
public enum ApplicationProtocol: Equatable, Sendable {
    case http1, http2

    /// The ALPN protocols that a client offers in its ClientHello.
    public enum Offer: Equatable, Sendable {
        /// The client sends no ALPN extension.
        case none
        case http2
        /// Offers HTTP/2 and HTTP/1.1, in that order of preference.
        case both
        /// Offers only `acme-tls/1`, as an ACME server does to validate a tls-alpn-01 challenge (RFC 8737).
        case acmeChallenge

        /// The protocol names in ALPN wire format, each prefixed with its length.
        fileprivate var wireFormat: StaticString {
            switch self {
            case .none: ""
            case .http2: "\u{02}h2"
            case .both: "\u{02}h2\u{08}http/1.1"
            case .acmeChallenge: "\u{0a}acme-tls/1"
            }
        }
    }

    fileprivate init?(_ name: UnsafeBufferPointer<UInt8>) {
        if name.elementsEqual("h2".utf8) {
            self = .http2
        } else if name.elementsEqual("http/1.1".utf8) {
            self = .http1
        } else {
            return nil
        }
    }

    /// Returns the protocol that ALPN selected on the connection, or nil if none was negotiated.
    static func negotiated(by ssl: OpaquePointer) -> ApplicationProtocol? {
        var name: UnsafePointer<UInt8>?
        var count: UInt32 = 0
        SSL_get0_alpn_selected(ssl, &name, &count)
        return ApplicationProtocol(UnsafeBufferPointer(start: name, count: Int(count)))
    }
}

extension ApplicationProtocol.Offer {
    /// Sets the ALPN offer on a client connection. Returns false if OpenSSL runs out of memory.
    func apply(to ssl: OpaquePointer) -> Bool {
        self == .none || SSL_set_alpn_protos(ssl, wireFormat.utf8Start, UInt32(wireFormat.utf8CodeUnitCount)) == 0
    }
}
