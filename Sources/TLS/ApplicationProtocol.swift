import COpenSSL

/// What is spoken within a secured connection, as its handshake agrees on it (ALPN, RFC 7301).
package enum ApplicationProtocol: Equatable, Sendable {
    case http1, http2

    /// What the end that dials leaves to the server to choose from.
    package enum Offer: Equatable, Sendable {
        /// The server is not asked.
        case none
        case http2
        /// HTTP/2 before HTTP/1.1.
        case both
        /// As an ACME server asks (RFC 8737).
        case challenge

        /// Each name with its length in front.
        fileprivate var list: StaticString {
            switch self {
            case .none: ""
            case .http2: "\u{02}h2"
            case .both: "\u{02}h2\u{08}http/1.1"
            case .challenge: "\u{0a}acme-tls/1"
            }
        }
    }

    /// Nil for a name that is neither.
    fileprivate init?(_ name: UnsafeBufferPointer<UInt8>) {
        if name.elementsEqual("h2".utf8) {
            self = .http2
        } else if name.elementsEqual("http/1.1".utf8) {
            self = .http1
        } else {
            return nil
        }
    }

    /// What both ends have agreed on; nil when they did not speak of it.
    static func chosen(by ssl: OpaquePointer) -> ApplicationProtocol? {
        var name: UnsafePointer<UInt8>?
        var count: UInt32 = 0
        SSL_get0_alpn_selected(ssl, &name, &count)
        return ApplicationProtocol(UnsafeBufferPointer(start: name, count: Int(count)))
    }
}

extension ApplicationProtocol.Offer {
    /// False when memory is short.
    func make(on ssl: OpaquePointer) -> Bool {
        self == .none || SSL_set_alpn_protos(ssl, list.utf8Start, UInt32(list.utf8CodeUnitCount)) == 0
    }
}
