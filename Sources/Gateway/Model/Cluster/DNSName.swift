/// A DNS name that resolves to backends, with the kind of lookup to perform.
package enum DNSName: Hashable, Sendable, Comparable, CustomStringConvertible {
    /// The port on which name servers listen unless the configuration names another.
    package static let serverPort: UInt16 = 53

    /// A host name, which resolves to all of its IP addresses.
    case host(String)
    /// A service name such as `_http._tcp.app.internal`, whose SRV records supply servers, ports and weights.
    case service(String)

    /// Reads a backend as the gateway file writes it: a host has a port, and a service has none.
    package init(backend text: String) {
        self = text.contains(":") ? .host(String(text.prefix { $0 != ":" })) : .service(text)
    }

    package var text: String {
        switch self {
        case .host(let text), .service(let text): text
        }
    }

    package var description: String { text }

    package static func < (left: Self, right: Self) -> Bool { left.text < right.text }
}
