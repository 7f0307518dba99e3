import HTTP
import Model
import Posix

/// The name servers, search domains and options from resolv.conf(5), with the defaults and limits of the C library.
package struct ResolvConf: Sendable {
    package var servers: [SocketAddress]
    /// The search domains, without trailing dots.
    package var search: [String] = []
    /// The number of dots from which a name is tried as written before the search domains (`ndots`).
    package private(set) var dots = 1
    /// The time for which the response to each query is awaited.
    package private(set) var timeout = Nanoseconds.seconds(5)
    /// The number of passes through the list of name servers.
    package private(set) var attempts = 2
    private(set) var usesTCP = false
    private(set) var queriesIPv6 = true
    private var queriesSingleLabels = true
    /// Whether the C library has sources that this resolver lacks, so that it may know a name that is unknown here.
    package var hasOtherSources = false

    package enum Limit {
        static let servers = 3
        static let search = 32
        package static let bytes = 64 << 10
    }

    package init(_ servers: [SocketAddress]) { self.servers = servers }

    package init(parsing file: [UInt8]) {
        self.init([])
        for line in ResolverFileLine.all(in: file, commentMarks: "#;") where line.tokens.count > 1 {
            switch line.tokens[0] {
            case "nameserver" where servers.count < Limit.servers:
                // A link-local address has an interface, which a `SocketAddress` cannot hold.
                if line.tokens[1].contains("%") { hasOtherSources = true }
                if let ip = IPAddress(line.tokens[1]) {
                    servers.append(SocketAddress(ip: ip, port: DNSName.serverPort))
                }
            // The last `search` or `domain` line in resolv.conf determines the search domains.
            case "search", "domain":
                search = line.tokens.dropFirst().prefix(line.tokens[0] == "domain" ? 1 : Limit.search).map { token in
                    withoutTrailingDot(token).lowercased()
                }
            case "options": for option in line.tokens.dropFirst() { apply(option) }
            case _: continue
            }
        }
        search.removeAll { DNSQuestion($0, .ipv4) == nil }
        if servers.isEmpty { servers = [SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: DNSName.serverPort)] }
    }

    private mutating func apply(_ option: String) {
        let parts = option.split(separator: ":")
        switch (parts.first, parts.last.flatMap { Int($0) }) {
        case ("ndots", let number?): dots = min(max(number, 0), 15)
        case ("timeout", let number?): timeout = .seconds(UInt64(min(max(number, 1), 30)))
        case ("attempts", let number?): attempts = min(max(number, 1), 5)
        case ("use-vc", _): usesTCP = true
        case ("no-aaaa", _): queriesIPv6 = false
        case ("no-tld-query", _): queriesSingleLabels = false
        case _: break
        }
    }

    /// Returns the names to try for a name, in order.
    func candidates(for name: String) -> DNSSearchList {
        let bare = String(withoutTrailingDot(name))
        let count = bare.utf8.count { $0 == UInt8(ascii: ".") }
        let searched = bare == name ? search.map { "\(name).\($0)" } : []
        if count >= dots || searched.isEmpty { return DNSSearchList(written: bare, names: [bare] + searched) }
        return DNSSearchList(written: bare, names: searched + (count > 0 || queriesSingleLabels ? [bare] : []))
    }
}

/// The names that remain to be tried for a name, as in res_search(3).
struct DNSSearchList: Sendable {
    /// The name without any search domain.
    let written: String
    var names: [String]

    mutating func next(_ recordType: DNSQuestion.RecordType) -> DNSQuestion? {
        while !names.isEmpty {
            if let question = DNSQuestion(names.removeFirst(), recordType) { return question }
        }
        return nil
    }

    /// Skips the remaining search domains if no server answered for one of them, because it might have had the name.
    mutating func handleUnanswered(_ question: DNSQuestion) {
        if question.name != written { names.removeAll { [written] in $0 != written } }
    }
}

/// The sources of host names in nsswitch.conf(5).
package struct NameServiceSwitch: Sendable {
    private let sources: [String]

    package init(parsing file: [UInt8]) {
        let line = ResolverFileLine.all(in: file, commentMarks: "#").last { $0.tokens[0] == "hosts:" }
        sources = line?.tokens.dropFirst().filter { !$0.contains(where: "[=]".contains) } ?? []
    }

    /// Whether there are modules such as mDNS or systemd's, which only the C library can load.
    package var hasOtherSources: Bool { sources.contains { $0 != "files" && $0 != "dns" } }

    package var prefersDNSToHostsFile: Bool { sources.first { $0 == "files" || $0 == "dns" } == "dns" }
}

/// The static mapping from host names to addresses in hosts(5).
package struct HostsFile: Sendable {
    private var addresses: [String: [IPAddress]] = [:]

    package static let maxFileBytes = 1 << 20

    package init() {}

    package init(parsing file: [UInt8]) {
        for line in ResolverFileLine.all(in: file, commentMarks: "#") {
            guard let address = IPAddress(line.tokens[0]) else { continue }
            for name in line.tokens.dropFirst() where addresses[name.lowercased()]?.contains(address) != true {
                addresses[name.lowercased(), default: []].append(address)
            }
        }
    }

    /// Returns the addresses of a name. `localhost` always has some, so that it is never sent to a name server (RFC 6761
    /// section 6.3).
    package subscript(name: String) -> [IPAddress] {
        addresses[name] ?? (name == "localhost" ? [IPAddress(v4: 0x7f00_0001), IPAddress(high: 0, low: 1)] : [])
    }
}

/// A non-empty line of one of the resolver's files, split at whitespace and without its comment.
private struct ResolverFileLine {
    let tokens: [String]

    static func all(in file: [UInt8], commentMarks: String) -> [ResolverFileLine] {
        file.split(separator: UInt8(ascii: "\n")).compactMap { line in
            let text = line.prefix { !commentMarks.utf8.contains($0) }
            let tokens = text.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") || $0 == UInt8(ascii: "\r") }
            return tokens.isEmpty ? nil : ResolverFileLine(tokens: tokens.map { String(decoding: $0, as: UTF8.self) })
        }
    }
}
