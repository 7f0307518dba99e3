import Posix
import Raft

/// A routed address that a node cannot reach at its current holder.
package struct LostRoute: Hashable, Sendable, BinaryCodable {
    package let address: IPAddress
    package let holder: NodeID

    package init(_ address: IPAddress, holder: NodeID) { (self.address, self.holder) = (address, holder) }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(try reader.read(), holder: try reader.readNodeID())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(address)
        writer.write(holder.number)
    }
}

/// Tells from the nodes' probes whether the routers deliver a routed address to its holder.
package struct RouteReachability: Sendable {
    /// The routes on which one node's probes keep failing.
    package struct Report: Equatable, Sendable {
        package var lost: [LostRoute]
        /// The node has never reached these addresses, and may have no route to them.
        package var neverReached: [LostRoute]

        package init(lost: [LostRoute] = [], neverReached: [LostRoute] = []) {
            (self.lost, self.neverReached) = (lost, neverReached)
        }
    }

    /// The number of probes in a row that must fail, so that a move or a lost packet does not count.
    private static let maxFailures: Int = 3
    /// How long a former holder counts as unreachable, since nobody can probe it then. The time starts when the address
    /// is reached elsewhere, so that a fault which all nodes share does not move it in circles.
    private static let memory: Nanoseconds = .seconds(60)

    private var reached: Set<IPAddress> = []
    private var failures: [LostRoute: Int] = [:]
    private var unreachableUntil: [IPAddress: Instant] = [:]

    package init() {}

    /// Records one round of probes of other nodes' addresses.
    package mutating func record(_ probes: [(route: LostRoute, isReached: Bool)], at now: Instant) -> Report {
        reached.formUnion(probes.filter(\.isReached).map(\.route.address))
        let failed = probes.filter { !$0.isReached }.map(\.route)
        for route in failed where unreachableUntil[route.address] != nil && reached.contains(route.address) {
            unreachableUntil[route.address] = now + Self.memory
        }
        failures = Dictionary(failed.map { ($0, failures[$0, default: 0] + 1) }, uniquingKeysWith: max)
        let lasting: [LostRoute] = failed.filter { failures[$0, default: 0] >= Self.maxFailures }
        return Report(
            lost: lasting.filter { reached.contains($0.address) },
            neverReached: lasting.filter { !reached.contains($0.address) })
    }

    /// Returns the addresses that no other node reaches at this one, or did when it last held them.
    ///
    /// - Parameter reports: Those of each other node that probes.
    package mutating func unreachableAddresses(
        of node: NodeID, holding held: [IPAddress], reports: [Report], at now: Instant
    ) -> Set<IPAddress> {
        for address in held {
            let route: LostRoute = LostRoute(address, holder: node)
            // Nodes need no route to the address, so failures count only if some node has reached it before.
            let wasReached: Bool = reached.contains(address) || reports.contains { $0.lost.contains(route) }
            let isLost: Bool =
                wasReached && !reports.isEmpty && reports.allSatisfy { ($0.lost + $0.neverReached).contains(route) }
            unreachableUntil[address] = isLost ? now + Self.memory : nil
        }
        unreachableUntil = unreachableUntil.filter { now < $0.value }
        return Set(unreachableUntil.keys)
    }
}
