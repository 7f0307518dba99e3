import Posix
import Raft

/// What `Departure` and its attempts exchange with their drivers, `VirtualIPMover` and the simulator.
package enum PlannedMove {
    /// The longest wait for connections while new ones are blocked. A client retransmits its SYN after a second.
    package static let maxBlockTime: Nanoseconds = .milliseconds(500)
    static let guardTimeout: Nanoseconds = .milliseconds(100)
    /// How long a rollback waits for the confirmation without which its TLS connections are reset.
    static let discardTimeout: Nanoseconds = .milliseconds(200)
    static let handoverTimeout: Nanoseconds = .seconds(1)

    package struct Settings: Sendable {
        let migratesConnections: Bool
        package let forwardsConnections: Bool
        /// The time that requests in flight get to finish.
        let moveTimeout: Nanoseconds
        /// Replaces `moveTimeout` for maintenance, which can wait longer than a move that relieves a node with a problem.
        package let drainTimeout: Nanoseconds
        /// The longest wait for a moment without connections, if new ones cannot be blocked.
        let maxUnblockedWait: Nanoseconds
        /// The time that routers need to follow a withdrawal. Nil unless the provider is `routed`.
        let convergenceTime: Nanoseconds?

        package init(
            migratesConnections: Bool, forwardsConnections: Bool = false, moveTimeout: Nanoseconds,
            drainTimeout: Nanoseconds, maxUnblockedWait: Nanoseconds, convergenceTime: Nanoseconds?
        ) {
            self.migratesConnections = migratesConnections
            self.forwardsConnections = forwardsConnections
            self.moveTimeout = max(moveTimeout, maxBlockTime)
            self.drainTimeout = max(drainTimeout, maxBlockTime)
            self.maxUnblockedWait = maxUnblockedWait
            self.convergenceTime = convergenceTime
        }

        /// The time for all waits of a stop. By default, it is 10 s below the unit's `TimeoutStopSec`.
        package var stopTimeout: Nanoseconds { .seconds(25) + drainTimeout }

        /// The time in which any other move is expected to end. A stop waits for it that long.
        var maxMoveTime: Nanoseconds {
            let handoverTime = maxBlockTime + handoverTimeout
            return drainTimeout + handoverTime + (convergenceTime.map { $0 + handoverTime } ?? .zero)
        }
    }

    package struct Conditions: Sendable {
        let now: Instant
        let cluster: AddressView
        let settings: Settings
        /// The connections that this node serves without their address.
        let ownedConnections: Int
        let requestedLoanMove: LoanMove
        let releasing: Set<IPAddress>
        let losses: Int
        let anycast: AnycastMode
        /// A new leader claims no address that may have a long grant from an earlier term, even after its return.
        let loansReclaimableAt: Instant

        var canKeepConnections: Bool { settings.migratesConnections && cluster.fence == .kernel }
    }

    package enum ClientState: Sendable {
        /// The requests that were in flight at the announcement have finished.
        case requestsFinished
        /// The workers have released every connection that the kernel knows, and clients have acknowledged all data.
        case connectionsReleased
        case connectionsClosed
    }

    package enum Event: Equatable, Sendable {
        case clientsReady
        /// The kernel cannot list the connections, so waiting for them is pointless.
        case clientsUnknown
        /// The answer to `ConnectionForwarding.MoveRequest`.
        case forwarding(move: UInt64, isReady: Bool)
        case exported(Export)
        case acknowledged(move: UInt64, by: NodeID)
        case discarded(move: UInt64, by: NodeID)
        case neverReceived(move: UInt64, by: NodeID)
        case transferRefused(move: UInt64)
    }

    /// The result of `Action.export`. A tunnel counts as one connection.
    package struct Export: Equatable, Sendable {
        package var released = 0
        package var captured = 0
        /// The connections that could not be captured because their clients had closed them after the last response.
        package var closedByClients = 0
        package var sockets = 0
        /// The number of messages with tunnels and TLS sessions.
        package var chunks = 0

        package init() {}

        /// The time for a chunk allows for a link of 100 Mbit/s.
        var offerTimeout: Nanoseconds {
            .milliseconds(300) + .microseconds(500) * UInt64(sockets) + .milliseconds(25) * UInt64(chunks)
        }
    }

    package enum Action: Equatable, Sendable {
        /// The workers count the requests in flight, and tell the clients that cannot migrate to reconnect.
        case announce(migratingTo: NodeID?)
        case forwarding(ConnectionForwarding.MoveRequest)
        case blockIngress(IngressBlockLevel, Set<IPAddress>)
        /// The workers release each connection between two requests. They end tunnels that cannot migrate, requests
        /// from before `overdueSince`, and at `idleDeadline` the idle connections that cannot migrate.
        case releaseConnections(overdueSince: Instant, idleDeadline: Instant)
        /// The workers release no more connections.
        case endRelease
        /// The workers continue the connections that they have released.
        case resumeReleased
        /// Freezes the released connections, and must be followed by `Event.exported`.
        case export(resetsOpenConnections: Bool)
        case exported(ExportAction)
        case dropConnections(Set<IPAddress>)
        case transferLeadership(to: NodeID?)
        case startRoutedForwarding(Set<IPAddress>)
        case stopRoutedForwarding
        case addLocalRoutes(Set<IPAddress>)
        case removeLocalRoutes(Set<IPAddress>)
        case report(AddressOwnership.MoveProgress)
        case countLost(Int)
        case reportCutRequests(includingOpenConnections: Bool)
        case warn(Warning)
        case reportWaitForVoter
    }

    /// What to do with the connections that `Action.export` has frozen.
    package enum ExportAction: Equatable, Sendable {
        case offer(to: NodeID)
        /// Keeps the records from which this node rebuilds the connections if the recipient dies before it shares them.
        case retainRecords(at: NodeID)
        case withdrawOffer(from: NodeID)
        /// Unless this is the only copy, connections with TLS or unprocessed bytes are reset instead.
        case resume(isOnlyCopy: Bool)
        /// Closes the sockets silently, because the connections continue on the recipient.
        case discard
        /// Closes the sockets silently, and asks whichever node holds the addresses to continue or reset the connections.
        case abandon(offeredTo: NodeID)
    }

    package enum Warning: Equatable, Sendable, CustomStringConvertible {
        case connectionsOpen
        case offerTimedOut(NodeID)
        case announcementTimedOut(NodeID)
        case handoverTimedOut

        package var description: String {
            switch self {
            case .connectionsOpen: "some connections are still open; the move may close them"
            case .offerTimedOut(let node): "node \(node) did not take over the open connections in time"
            case .announcementTimedOut(let node):
                "node \(node) did not confirm the list of open connections in time; it or the link to it is down or overloaded"
            case .handoverTimedOut:
                "the next holder did not take over in time; it, its disk or the link to it is down or overloaded"
            }
        }
    }
}
