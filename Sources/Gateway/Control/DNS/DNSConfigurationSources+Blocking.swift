import Model
import Posix
import Raft

extension DNSConfigurationSources {
    /// A blocking function that resolves a host name with these DNS sources. It falls back to the system resolver,
    /// which may know names that no name server has.
    package var lookUp: HostResolver.LookUp {
        { host in
            let found = addresses(of: host)
            return found.isEmpty ? HostResolver.system(host) : (found, "")
        }
    }

    /// Resolves a host and returns its addresses, or an empty array on failure. This call blocks, for several seconds
    /// if no name server responds.
    package func addresses(of host: String) -> [IPAddress] {
        do throws(SystemError) {
            let name = DNSName.host(host.lowercased())
            let loop = try DNSEventLoop(self)
            loop.replaceNames([name: []])
            while true {
                loop.reloadFilesAndSendQueries()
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
