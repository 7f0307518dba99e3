import HTTP
import Model
import Posix

extension Schema where Value == IPAddress {
    static var ipAddress: Schema {
        let expected = "an address such as \"192.0.2.10\" or \"2001:db8::10\""
        return text(expected) { text throws(SchemaValueError) in
            guard let address = IPAddress(text) else {
                throw SchemaValueError(message: "\(quoted(text)) is not an IP address", hint: "use \(expected)")
            }
            return address
        }
    }
}

extension Schema where Value == SocketAddress {
    /// The schema of an IP address with a non-zero port.
    static var socketAddress: Schema {
        let expected = "an address and port such as \"192.0.2.10:8080\" or \"[2001:db8::10]:8080\""
        return text(expected) { text throws(SchemaValueError) in
            if let address = SocketAddress(text), address.port > 0 { return address }
            if let named = HostPort(parsing: text), named.numericAddress == nil {
                throw SchemaValueError(
                    message: "\(quoted(named.host)) is a name, not an IP address",
                    hint: "use \(expected)")
            }
            throw SchemaValueError(message: "\(quoted(text)) is not an address and port", hint: "use \(expected)")
        }
    }
}

extension Schema where Value == SocketAddress {
    /// The schema of a name server's IP address, with an optional port that defaults to 53.
    static var nameServer: Schema {
        let expected = "an address such as \"192.0.2.53\" or \"127.0.0.1:5353\""
        return text(expected) { text throws(SchemaValueError) in
            if let ip = IPAddress(text) { return SocketAddress(ip: ip, port: DNSName.serverPort) }
            if let address = SocketAddress(text), address.port > 0 { return address }
            throw SchemaValueError(message: "\(quoted(text)) is not an IP address", hint: "use \(expected)")
        }
    }
}

extension Schema where Value == HostPort {
    static var hostPort: Schema {
        let expected = "a host and port such as \"gw1.example.org:8101\" or \"192.0.2.11:8101\""
        return text(expected) { text throws(SchemaValueError) in
            guard let endpoint = HostPort(parsing: text) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a host and port", hint: "use \(expected)")
            }
            return endpoint
        }
    }
}

extension Schema where Value == HostPattern {
    static var hostPattern: Schema {
        let expected = "a host name such as \"example.org\" or \"*.example.org\", without a port, or \"*\""
        return text(expected) { text throws(SchemaValueError) in
            if text == "*" { return .any }
            let lower = text.lowercased()
            if lower.hasPrefix("*."), isHostName(lower.dropFirst(2)) { return .wildcard(String(lower.dropFirst(2))) }
            if isHostName(lower[...]) { return .exact(lower) }
            if let address = IPAddress(lower) { return .exact(address.isIPv4 ? "\(address)" : "[\(address)]") }
            throw SchemaValueError(message: "\(quoted(text)) is not a host name", hint: "use \(expected)")
        }.warning(
            unless: { $0 != .exact("_") }, message: "unlike in nginx, \"_\" does not catch other hosts",
            hint: "use \"*\"")
    }
}

extension Schema where Value == String {
    /// The schema of a route's path, which must be in the normalized form that requests are matched in.
    static var routePath: Schema {
        let expected = "a path such as \"/\" or \"/api\""
        return text(expected) { text throws(SchemaValueError) in
            guard text.utf8.first == UInt8(ascii: "/"), text.utf8.count <= 1024 else {
                throw SchemaValueError(message: "\(quoted(text)) is not a path", hint: "use \(expected)")
            }
            if text == "/" { return text }
            let segments = text.dropFirst().split(separator: "/", omittingEmptySubsequences: false)
            // A trailing slash is allowed, so the last segment may be empty.
            if segments.dropLast().contains("") || segments.contains(where: { $0 == "." || $0 == ".." }) {
                throw SchemaValueError(
                    message: "\(quoted(text)) has an empty segment, `.` or `..`",
                    hint: "write the path in its normalized form")
            }
            guard segments.allSatisfy(isNormalizedSegment) else {
                throw SchemaValueError(
                    message: "\(quoted(text)) has a character that cannot occur in a normalized path",
                    hint: "encode anything but letters, digits and -._~!$&'()*+,;=:@ as %XX in uppercase")
            }
            return text
        }
    }

    /// The schema of the path and optional query of a request that gwnode itself sends.
    static var requestTarget: Schema {
        let expected = "a path such as \"/health\" of at most 1024 visible ASCII characters"
        return text(expected) { text throws(SchemaValueError) in
            let bytes = text.utf8
            guard bytes.first == UInt8(ascii: "/"), bytes.count <= 1024,
                bytes.allSatisfy({ 0x21...0x7e ~= $0 && $0 != UInt8(ascii: "#") })
            else { throw SchemaValueError(message: "\(quoted(text)) is not a path", hint: "use \(expected)") }
            return text
        }
    }

    /// The schema of a server's host name without a port, which it converts to lowercase.
    static var serverName: Schema {
        let expected = "a host name such as \"api.example.org\""
        return text(expected) { text throws(SchemaValueError) in
            guard isHostName(text[...]) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a host name", hint: "use \(expected)")
            }
            return text.lowercased()
        }
    }

    /// The schema of a `Host` header value: a host with an optional port.
    static var hostField: Schema {
        let expected = "a host such as \"example.org\" or \"example.org:8080\""
        return text(expected) { text throws(SchemaValueError) in
            guard isHostAndPort(text) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a host", hint: "use \(expected)")
            }
            return text
        }
    }
}

/// Returns true if the text is a host with an optional port.
func isHostAndPort(_ text: String) -> Bool {
    isHostName(text[...]) || IPAddress(text)?.isIPv4 == true || HostPort(parsing: text) != nil
}

/// Returns true if a path segment consists of `pchar` (RFC 3986 section 3.3) and has no unnecessary percent-encoding.
private func isNormalizedSegment(_ segment: Substring) -> Bool {
    let bytes = Array(segment.utf8)
    var index = 0
    while index < bytes.count {
        if bytes[index] != UInt8(ascii: "%") {
            guard isPathCharacter(bytes[index]) else { return false }
            index += 1
            continue
        }
        guard index + 2 < bytes.count, bytes[(index + 1)...(index + 2)].allSatisfy(isUppercaseHexDigit) else {
            return false
        }
        let value = UInt8(String(decoding: bytes[(index + 1)...(index + 2)], as: UTF8.self), radix: 16)!
        guard value != 0, !value.isASCIILetterOrDigit, !"-._~".utf8.contains(value) else { return false }
        index += 3
    }
    return true
}

private func isPathCharacter(_ byte: UInt8) -> Bool {
    byte.isASCIILetterOrDigit || "-._~!$&'()*+,;=:@".utf8.contains(byte)
}

private func isUppercaseHexDigit(_ byte: UInt8) -> Bool {
    0x30...0x39 ~= byte || UInt8(ascii: "A")...UInt8(ascii: "F") ~= byte
}

extension Schema where Value == ClosedRange<Int> {
    /// The schema of one HTTP status code or a range of them.
    static var statuses: Schema {
        let expected = "a status such as \"200\" or a range such as \"200-399\", within 100 to 599"
        return text(expected, write: { "\"\($0.lowerBound)-\($0.upperBound)\"" }) { text throws(SchemaValueError) in
            if let range = ClosedRange(statuses: text) { return range }
            throw SchemaValueError(message: "\(quoted(text)) is not a status or range", hint: "use \(expected)")
        }
    }
}

extension ClosedRange<Int> {
    /// Parses one HTTP status code, such as `200`, or a range, such as `200-399`.
    init?(statuses text: String) {
        let bounds = text.split(separator: "-", omittingEmptySubsequences: false).map { part in
            part.utf8.count == 3 ? Int(part) : nil
        }
        guard 1...2 ~= bounds.count, let low = bounds[0], let high = bounds[bounds.count - 1],
            100...599 ~= low, 100...599 ~= high, low <= high
        else { return nil }
        self = low...high
    }
}
