import Glibc
import HTTP
import Model
import Node
import Posix
import State
import VirtualIP

/// Probes the members' Raft ports for reachability and a quorum, without a running node. A member is named by its Raft address.
struct RaftPortProbe {
    private let endpoints: [String: [SocketAddress]]
    private let failures: [SocketAddress: Int32]

    /// All members share one timeout, because most of them are dead.
    init(_ members: [String], timeout: Nanoseconds = .seconds(2)) {
        endpoints = Dictionary(members.map { ($0, (try? HostPort(parsing: $0)?.resolved()) ?? []) }) { first, _ in first
        }
        failures = TCPPortProbe.failures(of: endpoints.values.flatMap(\.self), within: timeout) ?? [:]
    }

    private func respondingEndpoints(of member: String) -> [SocketAddress] {
        endpoints[member, default: []].filter { failures[$0] == nil || failures[$0] == ECONNREFUSED }
    }

    func isMachineUp(_ member: String) -> Bool { !respondingEndpoints(of: member).isEmpty }

    /// Only a node with a quorum looks up a join token. Asking that needs no credential, which may be outdated here.
    func hasQuorum(_ member: String) -> Bool {
        respondingEndpoints(of: member).contains { address in
            let channel: JoinChannel? = try? JoinChannel(connectingTo: address, deadline: .now() + .seconds(2))
            return (try? channel?.present(.random())) == .unknownToken
        }
    }
}
