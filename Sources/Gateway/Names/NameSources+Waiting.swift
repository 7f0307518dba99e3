import Posix
import Raft

extension NameSources {
    /// A blocking lookup function. It falls back to the system resolver, which may know names that no name server has.
    package var lookUp: Resolver.LookUp {
        { host in
            let found = addresses(of: host)
            return found.isEmpty ? Resolver.system(host) : (found, "")
        }
    }

    /// Resolves a host and returns its addresses, or an empty array on failure. This call blocks, for several seconds
    /// if no name server responds.
    package func addresses(of host: String) -> [IPAddress] {
        do throws(SystemError) {
            let name = DNSName.host(host.lowercased())
            let loop = try NameLoop(self)
            loop.replaceNames([name: []])
            while true {
                loop.ask()
                let record = loop.resolver.records[name]
                if let found = record?.endpoints, !found.isEmpty { return found.map(\.address.ip) }
                if record?.problem != nil { return [] }
                try loop.wait()
            }
        } catch {
            return []
        }
    }
}
