import Model
import Posix

/// Finds out where a challenge's record belongs and whether it is there.
///
/// Questions about the record's own name go to authoritative servers. A caching resolver that was asked too early would
/// remember that there is no record, and the CA might use the same resolver.
struct DNSZoneInspector {
    /// Sends a question to one server, and returns a response that has an answer section and reports no failure.
    typealias Ask = (DNSQuestion, SocketAddress) throws(DNSExchange.Failure) -> DNSMessage

    private enum Limit {
        static let aliases = 8
        static let delegations = 4
        static let nameServers = 16
        static let addressesPerServer = 4
    }

    private static let splitDNSHint = "if this node cannot see what the CA sees, set acme.dns.checkServers"

    /// The caching resolvers of this node.
    let resolvers: [SocketAddress]
    /// The addresses of the server that receives dynamic updates, if there is one.
    let primary: [SocketAddress]
    let checkServers: [SocketAddress]?
    let lookUp: HostResolver.LookUp
    let ask: Ask

    /// Follows the CNAME records at the challenge name of `domain`, and returns the name at which they end.
    ///
    /// A CNAME record that any name beside it has too comes from a wildcard, and leads to the site's web server. It is
    /// not followed, because a TXT record at the name itself takes precedence over it.
    func recordName(for domain: Substring) throws(DNSChallengeError) -> String {
        let name = "_acme-challenge.\(domain)"
        guard var current = try alias(at: name), try alias(at: "_no-such-name.\(domain)") != current else {
            return name
        }
        for _ in 0..<Limit.aliases {
            guard let target = try alias(at: current) else { return current }
            current = target
        }
        throw DNSChallengeError("the CNAME records at \(name) form a loop, or a chain of more than \(Limit.aliases)")
    }

    /// Returns the name of the zone that contains `name`.
    func zone(of name: String) throws(DNSChallengeError) -> String {
        for candidate in [name] + name.ancestors {
            let question = try DNSQuestion.asking(candidate, .startOfAuthority)
            let message = if let own = responseOfPrimary(to: question) { own } else { try response(to: question) }
            if let zone = message.zone(of: candidate) { return zone }
        }
        throw DNSChallengeError("no name server has an SOA record for the zone of \(name)")
    }

    /// Throws unless every checked server has the record. An address that does not respond is excused if another
    /// address of the same server does, because many machines have only one address family.
    func checkPropagation(of record: DNSChallengeRecord) throws(DNSChallengeError) {
        let question = try DNSQuestion.asking(record.name, .text)
        let servers: [NameServer]
        if let checkServers {
            servers = checkServers.map { NameServer(name: "\($0)", addresses: [$0]) }
        } else {
            servers = try authority(for: question).servers
        }
        for server in servers {
            var (hasResponded, failure) = (false, "it has no address")
            for address in server.addresses {
                let response: DNSMessage
                do throws(DNSExchange.Failure) { response = try ask(question, address) } catch {
                    failure = error.description
                    continue
                }
                guard response.contents(at: record.name).contains(.text(Array(record.value.utf8))) else {
                    throw DNSChallengeError(
                        "name server \(server.name) does not have the TXT record at \(record.name); "
                            + "check its zone transfers, or \(Self.splitDNSHint)")
                }
                hasResponded = true
            }
            guard hasResponded else {
                throw DNSChallengeError(
                    "cannot ask name server \(server.name) for \(record.name): \(failure); \(Self.splitDNSHint)")
            }
        }
    }

    private struct NameServer {
        let name: String
        let addresses: [SocketAddress]
    }

    private func alias(at name: String) throws(DNSChallengeError) -> String? {
        let contents = try response(to: .asking(name, .alias)).contents(at: name)
        return contents.lazy.compactMap { if case .cname(let target) = $0 { target } else { nil } }.first
    }

    private func response(to question: DNSQuestion) throws(DNSChallengeError) -> DNSMessage {
        if let checkServers, !checkServers.isEmpty, let response = try? firstResponse(to: question, from: checkServers)
        {
            return response
        }
        if let response = responseOfPrimary(to: question) { return response }
        if let checkServers {
            return try firstResponse(to: question, from: checkServers.isEmpty ? resolvers : checkServers)
        }
        return try authority(for: question).response
    }

    private func responseOfPrimary(to question: DNSQuestion) -> DNSMessage? {
        (try? firstResponse(to: question, from: primary)).flatMap { $0.isAuthoritative ? $0 : nil }
    }

    private func firstResponse(
        to question: DNSQuestion, from servers: [SocketAddress]
    ) throws(DNSChallengeError) -> DNSMessage {
        var problem = "no name server has an address"
        for server in servers {
            do throws(DNSExchange.Failure) { return try ask(question, server) } catch {
                problem = "name server \(server): \(error)"
            }
        }
        throw DNSChallengeError("cannot look up \(question.name): \(problem); \(Self.splitDNSHint)")
    }

    /// Returns the authoritative servers of the question's name, and the response of one of them.
    private func authority(
        for question: DNSQuestion
    ) throws(DNSChallengeError) -> (servers: [NameServer], response: DNSMessage) {
        var zone = try enclosingZone(of: question.name)
        var hosts = try nameServerHosts(of: zone, from: resolvers)
        for _ in 0...Limit.delegations {
            let servers = Set(hosts).sorted().prefix(Limit.nameServers).map { host in
                let addresses = lookUp("\(host).").found.prefix(Limit.addressesPerServer)
                return NameServer(
                    name: host, addresses: addresses.map { SocketAddress(ip: $0, port: DNSName.serverPort) })
            }
            let addresses = servers.flatMap(\.addresses)
            let response = try firstResponse(to: question, from: addresses)
            // The name itself may be delegated, to other servers or to another zone on the same ones.
            let below = (response.authorities + (response.answers ?? [])).first { record in
                (record.content == .startOfAuthority || record.content.nameServerHost != nil)
                    && record.owner.utf8.count > zone.utf8.count && question.name.isWithin(record.owner)
            }
            guard let below else { return (servers, response) }
            zone = below.owner
            hosts = response.authorities.filter { $0.owner == zone }.compactMap(\.content.nameServerHost)
            if hosts.isEmpty { hosts = try nameServerHosts(of: zone, from: addresses) }
        }
        throw DNSChallengeError("\(question.name) is delegated more than \(Limit.delegations) times")
    }

    /// Asks the resolvers for the zone of the name's parent. They are asked about the name itself only if they know no
    /// such zone, as for the apex of a private zone.
    private func enclosingZone(of name: String) throws(DNSChallengeError) -> String {
        var problem: DNSChallengeError?
        for candidate in name.ancestors + [name] {
            do throws(DNSChallengeError) {
                let response = try firstResponse(to: .asking(candidate, .startOfAuthority), from: resolvers)
                if let zone = response.zone(of: candidate), zone.contains(".") || response.code == .success {
                    return zone
                }
            } catch { problem = problem ?? error }
        }
        throw problem ?? DNSChallengeError("this node's resolver knows no zone for \(name); \(Self.splitDNSHint)")
    }

    private func nameServerHosts(of zone: String, from servers: [SocketAddress]) throws(DNSChallengeError) -> [String] {
        let response = try firstResponse(to: .asking(zone, .nameServer), from: servers)
        let hosts = response.contents(at: zone).compactMap(\.nameServerHost)
        if hosts.isEmpty { throw DNSChallengeError("the zone \(zone) has no NS records; \(Self.splitDNSHint)") }
        return hosts
    }
}

extension DNSMessage {
    /// Returns the zone of `name` according to this response to an SOA query. After a CNAME record, the SOA record is
    /// that of the target's zone, and says nothing about the name.
    fileprivate func zone(of name: String) -> String? {
        if contents(at: name).contains(.startOfAuthority) { return name }
        guard answers?.isEmpty == true else { return nil }
        return authorities.first { $0.content == .startOfAuthority && name.isWithin($0.owner) }?.owner
    }
}

extension DNSReader.Record.RecordData {
    fileprivate var nameServerHost: String? { if case .nameServer(let host) = self { host } else { nil } }
}

extension String {
    /// The names above this one, nearest first, without the top-level domain.
    fileprivate var ancestors: [String] {
        let labels = split(separator: ".")
        return labels.indices.dropFirst().dropLast().map { labels[$0...].joined(separator: ".") }
    }

    fileprivate func isWithin(_ zone: String) -> Bool { self == zone || hasSuffix(".\(zone)") }
}
