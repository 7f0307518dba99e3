import Posix

/// The order in which nginx chooses a server: by exact name, by longest wildcard, and by default.
struct NginxServerOrder {
    struct Choice {
        let server: Int
        let match: Match

        fileprivate var rank: Int { match.hosts?.map { $0.hasPrefix("*") ? $0.count : .max }.min() ?? 0 }
    }

    private let servers: [NginxVirtualServer]
    private let serversWithWildcards: [NginxVirtualServer]

    init(_ servers: [NginxVirtualServer]) {
        self.servers = servers
        serversWithWildcards = servers.filter { server in server.names.contains { $0.hasPrefix("*") } }
    }

    var choices: [Choice] {
        let choices = servers.indices.flatMap { index in
            matches(of: servers[index]).map { Choice(server: index, match: $0) }
        }
        return choices.sorted { $0.rank > $1.rank }
    }

    private func matches(of server: NginxVirtualServer) -> [Match] {
        // Patterns come after all names, so their requests reach a default server anyway.
        if server.listeners != server.defaultFor { NginxServerNames.refusePatterns(in: server.scope.block) }
        let covered = server.names.filter { isCovered($0, byOtherThan: server) }
        // On its own listeners, a default server needs its names only to win against other servers.
        let isContested = !server.defaultFor.isEmpty && (!covered.isEmpty || sharesName(server))
        let listeners = isContested ? server.listeners : server.listeners.subtracting(server.defaultFor)
        // A list ranks as low as its shortest wildcard, so the names that must win stand alone.
        let separate = server.names.contains { $0.hasPrefix("*") } ? covered : []
        let others = server.names.filter { !separate.contains($0) }
        let lists = separate.map { [$0] } + others.chunks(of: 100).map(Array.init)
        return lists.map { Match(listeners: listeners, hosts: $0) } + [Match(listeners: server.defaultFor)]
    }

    private func isCovered(_ name: String, byOtherThan server: NginxVirtualServer) -> Bool {
        serversWithWildcards.contains { other in
            other !== server && other.names.contains { $0.hasPrefix("*") && Match.host($0, covers: name) }
        }
    }

    private func sharesName(_ server: NginxVirtualServer) -> Bool {
        servers.contains { other in
            other !== server && !other.listeners.isDisjoint(with: server.defaultFor)
                && other.names.contains(where: server.names.contains)
        }
    }
}
