import Posix

/// The admin API's second listener, for other machines. It uses TLS and admits only named tokens.
package struct RemoteAdminSettings: Equatable, Sendable {
    package var address: SocketAddress
    /// The path of the operator's own certificate chain, or nil to present the node's certificate.
    package var certificate: String?
    /// The path of the private key for `certificate`.
    package var key: String?

    package init(address: SocketAddress, certificate: String? = nil, key: String? = nil) {
        self.address = address
        self.certificate = certificate
        self.key = key
    }
}
