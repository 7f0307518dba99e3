import Posix

/// A host name or IP address with a port: `gw1.example.org:8101`, `10.0.0.1:8101`, `[fd00::1]:8101`.
public struct HostPort: Hashable, Sendable, CustomStringConvertible {
    /// A lowercase host name, or an IP address without brackets.
    public var host: String
    public var port: UInt16

    public init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    public init(_ address: SocketAddress) {
        self.init(host: address.ip.description, port: address.port)
    }

    /// The IP address and port, or nil if the host is a name that must be resolved.
    public var numericAddress: SocketAddress? { IPAddress(host).map { SocketAddress(ip: $0, port: port) } }

    public var description: String { host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

extension HostPort {
    /// Parses `name:port`, `IPv4:port` or `[IPv6]:port`. The port must not be 0.
    public init?(parsing text: String, allowingTrailingDot: Bool = false) {
        if let address = SocketAddress(text) {
            guard address.port > 0 else { return nil }
            self.init(address)
            return
        }
        guard let colon = text.lastIndex(of: ":"),
            isHostName(allowingTrailingDot ? withoutTrailingDot(String(text[..<colon])) : text[..<colon])
        else { return nil }
        let digits = text[text.index(after: colon)...]
        guard digits.utf8.allSatisfy({ 0x30...0x39 ~= $0 }), let port = UInt16(digits), port > 0 else { return nil }
        self.init(host: text[..<colon].lowercased(), port: port)
    }
}

/// Returns true if the text is a host name: one or more labels of letters, digits and inner hyphens (RFC 1123 section
/// 2.1), plus underscores, which occur in practice. The last label must not be numeric, because that would be an IPv4
/// address (RFC 3986 section 3.2.2).
public func isHostName(_ text: Substring) -> Bool {
    let labels = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
    guard 1...253 ~= text.utf8.count, let last = labels.last, !last.allSatisfy({ 0x30...0x39 ~= $0 }) else {
        return false
    }
    return labels.allSatisfy { label in
        1...63 ~= label.count && label.first != UInt8(ascii: "-") && label.last != UInt8(ascii: "-")
            && label.allSatisfy { $0.isASCIILetterOrDigit || $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "_") }
    }
}

/// Returns a DNS name without the final dot that marks it as absolute.
public func withoutTrailingDot(_ name: String) -> Substring { name.hasSuffix(".") ? name.dropLast() : name[...] }
