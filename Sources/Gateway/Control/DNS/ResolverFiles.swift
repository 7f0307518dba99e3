import Model
import Posix

/// The name servers and search domains from resolv.conf(5).
package struct ResolvConf: Sendable {
    package var servers: [SocketAddress]
    /// The search domains, without trailing dots.
    package var search: [String] = []

    package enum Limit {
        /// The maximum number of name servers that are read from resolv.conf, which is the same as in the C library.
        static let servers = 3
        static let search = 6
        package static let bytes = 64 << 10
    }

    package init(_ servers: [SocketAddress]) { self.servers = servers }

    package init(parsing file: [UInt8]) {
        self.init([])
        for line in ResolverFileLine.all(in: file) {
            switch line.tokens[0] {
            case "nameserver":
                guard servers.count < Limit.servers,
                    let address = line.tokens.dropFirst().first.flatMap({ IPAddress($0) })
                else { continue }
                servers.append(SocketAddress(ip: address, port: DNSName.serverPort))
            // The last `search` or `domain` line in resolv.conf determines the search domains.
            case "search", "domain":
                search = line.tokens.dropFirst().prefix(Limit.search).map { token in
                    let name = token.lowercased()
                    return name.hasSuffix(".") ? String(name.dropLast()) : name
                }
            case _: continue
            }
        }
        search.removeAll { DNSQuestion($0, .ipv4) == nil }
        if servers.isEmpty { servers = [SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: DNSName.serverPort)] }
    }
}

/// The static mapping from host names to addresses in hosts(5).
package struct HostsFile: Equatable, Sendable {
    private var addresses: [String: [IPAddress]] = [:]

    package static let maxFileBytes = 1 << 20

    package init() {}

    package init(parsing file: [UInt8]) {
        for line in ResolverFileLine.all(in: file) {
            guard let address = IPAddress(line.tokens[0]) else { continue }
            for name in line.tokens.dropFirst() where addresses[name.lowercased()]?.contains(address) != true {
                addresses[name.lowercased(), default: []].append(address)
            }
        }
    }

    /// Returns the addresses of a name. `localhost` always has one, so that it is never sent to a name server (RFC 6761
    /// section 6.3).
    package subscript(name: String) -> [IPAddress] {
        addresses[name] ?? (name == "localhost" ? [IPAddress(v4: 0x7f00_0001)] : [])
    }
}

/// A non-empty line of resolv.conf or the hosts file, split at whitespace and without its comment.
private struct ResolverFileLine {
    let tokens: [String]

    static func all(in file: [UInt8]) -> [ResolverFileLine] {
        file.split(separator: UInt8(ascii: "\n")).compactMap { line in
            let text = line.prefix { $0 != UInt8(ascii: "#") && $0 != UInt8(ascii: ";") }
            let tokens = text.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") || $0 == UInt8(ascii: "\r") }
            return tokens.isEmpty ? nil : ResolverFileLine(tokens: tokens.map { String(decoding: $0, as: UTF8.self) })
        }
    }
}
