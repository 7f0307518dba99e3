import HTTP
import Model
import Posix

/// The hosts for which a listener has or should have certificates, in a form that requests can search without allocating.
package final class CertifiedHosts: @unchecked Sendable {
    private let arena: MemoryArena
    private let hosts: ServerNameTable<Bool>
    /// The domains that have a wildcard. Unlike a route's wildcard, it matches exactly one label.
    private let domains: ServerNameTable<Bool>
    private let includesAllNames: Bool

    /// - Parameters:
    ///   - names: Host names and wildcards in lowercase.
    ///   - includesAllNames: Whether every host counts that is not an IP address.
    package init(_ names: [String], includesAllNames: Bool = false) {
        self.includesAllNames = includesAllNames
        var hosts: [HostPattern: Bool] = [:]
        var domains: [HostPattern: Bool] = [:]
        for name in names {
            if name.hasPrefix("*.") {
                domains[.exact(String(name.dropFirst(2)))] = true
            } else {
                hosts[.exact(name)] = true
            }
        }
        let arena = MemoryArena()
        self.arena = arena
        self.hosts = ServerNameTable(hosts, in: arena)
        self.domains = ServerNameTable(domains, in: arena)
    }

    func contains(_ host: UnsafeRawBufferPointer) -> Bool {
        if includesAllNames, host.first != UInt8(ascii: "["), !host.allSatisfy({ $0 == .period || $0 &- 0x30 < 10 }) {
            return true
        }
        return host.withLowercasedHost { name in
            if hosts.value(for: name) != nil { return true }
            guard let dot = name.firstIndex(of: .period), dot > 0 else { return false }
            return domains.value(for: UnsafeRawBufferPointer(rebasing: name[(dot + 1)...])) != nil
        }
    }
}
