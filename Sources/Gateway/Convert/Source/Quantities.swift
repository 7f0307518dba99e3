import Posix

/// A span of time in the original.
struct Milliseconds: Comparable {
    private static let units = [
        "ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000, "w": 604_800_000, "M": 2_592_000_000,
        "y": 31_536_000_000,
    ]

    let count: Int

    /// - Parameter unit: The unit of a bare number, which differs between the programs.
    init(_ text: String, unit: String) throws(Unsupported) {
        var (rest, total) = (text[...], 0.0)
        repeat {
            let digits = rest.prefix { $0.isNumber || $0 == "." }
            let letters = rest[digits.endIndex...].prefix(while: \.isLetter)
            let factor = letters == "us" ? 0.001 : Self.units[letters.isEmpty ? unit : String(letters)].map(Double.init)
            guard let number = Double(digits), let factor else { throw Unsupported("this is not a duration") }
            (rest, total) = (rest[letters.endIndex...].drop { $0 == " " }, total + number * factor)
        } while !rest.isEmpty
        count = Int(min(total, 1e15))
    }

    static func < (left: Self, right: Self) -> Bool { left.count < right.count }

    /// The value of a timeout, for which 0 means none.
    var timeout: Setting { count == 0 ? "168h" : setting(100...168 * 3_600_000) }

    func setting(_ range: ClosedRange<Int>) -> Setting {
        let count = min(max(count, range.lowerBound), range.upperBound)
        let (unit, size) = [("h", 3_600_000), ("m", 60_000), ("s", 1000)].first { count % $0.1 == 0 } ?? ("ms", 1)
        return .text("\(count / size)\(unit)")
    }
}

extension IPNetwork {
    /// Accepts what the originals do: host bits that are set, and a mask in place of a length.
    init(lenient text: String) throws(Unsupported) {
        let parts = text.split(separator: "/").map(String.init)
        guard let address = parts.first.flatMap(IPAddress.init), parts.count <= 2 else {
            throw Unsupported("only IP addresses and networks can be listed; replace names with their addresses")
        }
        let bits = address.isIPv4 ? 32 : 128
        let mask = parts.last.flatMap(IPAddress.init).flatMap {
            ($0.v4 &- 1) | $0.v4 == .max ? $0.v4.nonzeroBitCount : nil
        }
        guard let length = parts.count == 1 ? bits : Int(parts[1]) ?? mask, 0...bits ~= length else { throw .arguments }
        let kept = UInt128.max << (bits - length)
        let masked = IPAddress(
            high: address.high & UInt64(kept >> 64), low: address.low & UInt64(truncatingIfNeeded: kept))
        guard let network = IPNetwork(masked, prefixLength: length) else { throw .arguments }
        self = network
    }

    /// The gateway refuses a prefix length of 0 as a likely mistake, so all addresses take two networks in each family.
    static let everyone = ["0.0.0.0/1", "128.0.0.0/1", "::/1", "8000::/1"].compactMap(IPNetwork.init(parsing:))

    var acceptedForm: [IPNetwork] { prefixLength == 0 ? Self.everyone.filter(contains) : [self] }

    func contains(_ other: IPNetwork) -> Bool { prefixLength <= other.prefixLength && contains(other.address) }
}

/// The address and port of a listener or a backend, as the original writes them.
struct Endpoint: Hashable {
    var host: String
    var port: String?

    init(_ text: String) {
        let isBareIPv6 = text.hasPrefix("[") && text.hasSuffix("]")
        let colon = isBareIPv6 ? nil : text.lastIndex(of: ":")
        host = text[..<(colon ?? text.endIndex)].filter { $0 != "[" && $0 != "]" }
        port = colon.map { String(text[$0...].dropFirst()) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// The address to listen on, or nil for all.
    func listenAddress() throws(Unsupported) -> String? {
        if ["", "*", "0.0.0.0", "::", "0"].contains(host) { return nil }
        guard let address = IPAddress(host == "localhost" ? "127.0.0.1" : host) else {
            throw Unsupported("a listener needs an IP address and a port, not a name or a Unix socket")
        }
        return address.description
    }

    func backend(defaultPort: String?) throws(Unsupported) -> String {
        guard let port = port ?? defaultPort, UInt16(port) != nil, port.first != "+", !host.contains("@") else {
            throw Unsupported("a backend needs a host and a fixed port")
        }
        return host.contains(":")
            ? "[\(host)]:\(port)" : "\(host == "0.0.0.0" || host.isEmpty ? "127.0.0.1" : host):\(port)"
    }
}
