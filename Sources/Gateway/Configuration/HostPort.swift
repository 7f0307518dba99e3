import Posix

/// A host, by name or numeric address, and a port: `gw1.example.org:8101`, `10.0.0.1:8101`, `[fd00::1]:8101`.
package struct HostPort: Hashable, Sendable, CustomStringConvertible {
    /// Without brackets, names in lower case.
    package var host: String
    package var port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    package init(_ address: SocketAddress) {
        self.init(host: address.ip.description, port: address.port)
    }

    /// nil when the host is a name and must be resolved.
    package var numericAddress: SocketAddress? { IPAddress(host).map { SocketAddress(ip: $0, port: port) } }

    package var description: String { host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

extension HostPort {
    /// Parses `name:port`, `IPv4:port` or `[IPv6]:port` with a port other than 0.
    package init?(parsing text: String) {
        if let address = SocketAddress(text) {
            guard address.port > 0 else { return nil }
            self.init(address)
            return
        }
        guard let colon = text.lastIndex(of: ":"), isHostName(text[..<colon]) else { return nil }
        let digits = text[text.index(after: colon)...]
        guard digits.utf8.allSatisfy({ 0x30...0x39 ~= $0 }), let port = UInt16(digits), port > 0 else { return nil }
        self.init(host: text[..<colon].lowercased(), port: port)
    }
}
