import Glibc
import Model
import Posix
import TLS

/// The sources of this node's DNS configuration: explicit name servers, and the files that the C library reads.
package struct DNSConfigurationSources: Sendable {
    /// The name servers that override those in resolv.conf. If the list is empty, resolv.conf applies.
    package var servers: [SocketAddress]
    package var resolverFile: String
    package var hostsFile: String
    private let switchFile = "/etc/nsswitch.conf"

    package init(
        servers: [SocketAddress] = [], resolverFile: String = "/etc/resolv.conf", hostsFile: String = "/etc/hosts"
    ) {
        self.servers = servers
        self.resolverFile = resolverFile
        self.hostsFile = hostsFile
    }

    var fingerprints: [FileFingerprint] { [resolverFile, hostsFile, switchFile].map(FileFingerprint.init) }

    func read() -> (resolvConf: ResolvConf, hosts: HostsFile) {
        var resolvConf = ResolvConf(
            parsing: Self.defaultDomainLine + ((try? readFile(resolverFile, limit: ResolvConf.Limit.bytes)) ?? [])
                + Self.line("search", from: "LOCALDOMAIN") + Self.line("options", from: "RES_OPTIONS"))
        var hosts = try? readFile(hostsFile, limit: HostsFile.maxFileBytes)
        if servers.isEmpty {
            let order = NameServiceSwitch(parsing: (try? readFile(switchFile, limit: ResolvConf.Limit.bytes)) ?? [])
            // A hosts file that comes second, or is too large, is left to the C library.
            if order.prefersDNSToHostsFile { hosts = nil }
            if order.hasOtherSources || hosts == nil { resolvConf.hasOtherSources = true }
        } else {
            (resolvConf.servers, resolvConf.hasOtherSources) = (servers, false)
        }
        return (resolvConf, HostsFile(parsing: hosts ?? []))
    }

    /// The explicit name servers, followed by the system's. The former may know only internal names, as Consul does.
    package var allServers: [SocketAddress] {
        servers + DNSConfigurationSources(resolverFile: resolverFile, hostsFile: hostsFile).read().resolvConf.servers
    }

    /// Unless resolv.conf has search domains, the domain of the machine's own name is searched.
    private static var defaultDomainLine: [UInt8] {
        var name = [CChar](repeating: 0, count: 256)
        gethostname(&name, name.count - 1)
        let domain = name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }.drop { $0 != UInt8(ascii: ".") }
        return Array("domain ".utf8) + domain.dropFirst() + [UInt8(ascii: "\n")]
    }

    private static func line(_ keyword: String, from variable: String) -> [UInt8] {
        getenv(variable).map { Array("\n\(keyword) \(String(cString: $0))".utf8) } ?? []
    }

    /// A blocking function that returns all addresses of a host, IPv4 first. Explicit name servers often know only
    /// internal names, so the system is asked for the others.
    package var lookUp: HostResolver.LookUp {
        { host in
            let own = addresses(of: host)
            if !own.found.isEmpty || servers.isEmpty { return own }
            let found = HostResolver.system(host).found
            return found.isEmpty ? own : (found, "")
        }
    }

    private func addresses(of host: String) -> (found: [IPAddress], problem: String) {
        do throws(SystemError) {
            let name = DNSName.host(host.lowercased())
            let loop = try DNSEventLoop(self)
            loop.replaceNames([name: []])
            // As long as no address is known to work, both families are looked up.
            loop.expedite([name: DNSNameHealth(isIPv4Up: false, isIPv6Up: false)])
            while true {
                loop.reloadFilesAndSendQueries()
                if let record = loop.resolver.records[name], record.answeredAt != nil || record.problem != nil {
                    let found = record.endpoints.map(\.address.ip)
                    return (found.filter(\.isIPv4) + found.filter { !$0.isIPv4 }, record.problem ?? "")
                }
                try loop.wait()
            }
        } catch {
            return ([], "\(error)")
        }
    }
}
