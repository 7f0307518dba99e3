import CLinux
import Glibc

/// An IPv4 or IPv6 address without a port, stored in 16 bytes. IPv4 addresses are stored in IPv4-mapped form.
public struct IPAddress: Hashable, Sendable, CustomStringConvertible {
    public var high: UInt64
    public var low: UInt64

    public init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    public init(v4 value: UInt32) { self.init(high: 0, low: 0x0000_ffff_0000_0000 | UInt64(value)) }

    /// Parses a numeric address. Host names are not resolved.
    public init?(_ text: String) {
        var ipv4 = in_addr()
        if inet_pton(AF_INET, text, &ipv4) == 1 {
            self.init(v4: UInt32(bigEndian: ipv4.s_addr))
            return
        }
        var ipv6 = in6_addr()
        guard inet_pton(AF_INET6, text, &ipv6) == 1 else { return nil }
        let words = withUnsafeBytes(of: &ipv6) {
            ($0.loadUnaligned(as: UInt64.self), $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
        }
        self.init(high: UInt64(bigEndian: words.0), low: UInt64(bigEndian: words.1))
    }

    public var isIPv4: Bool { high == 0 && low >> 32 == 0xffff }
    public var v4: UInt32 { UInt32(truncatingIfNeeded: low) }
    public var isLoopback: Bool { isIPv4 ? v4 >> 24 == 127 : high == 0 && low == 1 }
    public var isUnspecified: Bool { isIPv4 ? v4 == 0 : high == 0 && low == 0 }
    /// Whether this is a multicast address or the IPv4 broadcast address.
    public var isMulticast: Bool { isIPv4 ? v4 >> 28 == 0xe || v4 == .max : high >> 56 == 0xff }

    public var description: String {
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        if isIPv4 {
            var ipv4 = in_addr(s_addr: v4.bigEndian)
            inet_ntop(AF_INET, &ipv4, &text, socklen_t(text.count))
        } else {
            var ipv6 = in6_addr()
            withUnsafeMutableBytes(of: &ipv6) {
                $0.storeBytes(of: high.bigEndian, as: UInt64.self)
                $0.storeBytes(of: low.bigEndian, toByteOffset: 8, as: UInt64.self)
            }
            inet_ntop(AF_INET6, &ipv6, &text, socklen_t(text.count))
        }
        return text.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }
}

/// An IP address and a port, such as `127.0.0.1:8080` or `[::1]:8080`.
public struct SocketAddress: Hashable, Sendable, CustomStringConvertible {
    public var ip: IPAddress
    public var port: UInt16

    public init(ip: IPAddress, port: UInt16) {
        self.ip = ip
        self.port = port
    }

    /// Parses `IPv4:port` or `[IPv6]:port`. Returns nil for anything else, including host names.
    public init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":") else { return nil }
        let digits = text[text.index(after: colon)...]
        guard !digits.isEmpty, digits.utf8.allSatisfy({ $0 >= 48 && $0 <= 57 }), let port = UInt16(digits) else {
            return nil
        }
        var host = text[..<colon]
        let bracketed = host.hasPrefix("[") && host.hasSuffix("]")
        if bracketed { host = host.dropFirst().dropLast() }
        guard let ip = IPAddress(String(host)), bracketed == !ip.isIPv4 else { return nil }
        self.init(ip: ip, port: port)
    }

    public var description: String { ip.isIPv4 ? "\(ip):\(port)" : "[\(ip)]:\(port)" }

    public var family: Int32 { ip.isIPv4 ? AF_INET : AF_INET6 }

    public func withSockaddr<Result>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> Result) -> Result {
        var storage = sockaddr_storage()
        let length = withUnsafeMutableBytes(of: &storage) { bytes -> Int in
            if ip.isIPv4 {
                let address = bytes.bindMemory(to: sockaddr_in.self).baseAddress!
                address.pointee.sin_family = sa_family_t(AF_INET)
                address.pointee.sin_port = port.bigEndian
                address.pointee.sin_addr.s_addr = ip.v4.bigEndian
                return MemoryLayout<sockaddr_in>.size
            }
            let address = bytes.bindMemory(to: sockaddr_in6.self).baseAddress!
            address.pointee.sin6_family = sa_family_t(AF_INET6)
            address.pointee.sin6_port = port.bigEndian
            withUnsafeMutableBytes(of: &address.pointee.sin6_addr) {
                $0.storeBytes(of: ip.high.bigEndian, as: UInt64.self)
                $0.storeBytes(of: ip.low.bigEndian, toByteOffset: 8, as: UInt64.self)
            }
            return MemoryLayout<sockaddr_in6>.size
        }
        return withUnsafePointer(to: &storage) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, socklen_t(length)) }
        }
    }

    /// Converts a `sockaddr_storage`. Returns nil for families other than IPv4 and IPv6.
    public init?(_ storage: borrowing sockaddr_storage) {
        var copy = copy storage
        let parsed: SocketAddress? = withUnsafeBytes(of: &copy) { bytes in
            if bytes.load(as: sa_family_t.self) == AF_INET {
                let address = bytes.load(as: sockaddr_in.self)
                let ip = IPAddress(v4: UInt32(bigEndian: address.sin_addr.s_addr))
                return SocketAddress(ip: ip, port: UInt16(bigEndian: address.sin_port))
            }
            guard bytes.load(as: sa_family_t.self) == AF_INET6 else { return nil }
            let offset = MemoryLayout<sockaddr_in6>.offset(of: \.sin6_addr)!
            let high = UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            let low = UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: offset + 8, as: UInt64.self))
            let port = UInt16(bigEndian: bytes.load(as: sockaddr_in6.self).sin6_port)
            return SocketAddress(ip: IPAddress(high: high, low: low), port: port)
        }
        guard let parsed else { return nil }
        self = parsed
    }
}
