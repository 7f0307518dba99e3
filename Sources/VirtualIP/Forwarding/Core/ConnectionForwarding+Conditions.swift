import Posix
import Raft

extension ConnectionForwarding {
    /// The settings that can change while the node runs.
    package struct Policy: Sendable {
        /// How long a new holder waits for a silent one to return.
        package var pauseTolerance: Nanoseconds
        /// How long this node keeps serving connections to an address that has left.
        package var ownerTimeout: Nanoseconds
        /// Replaces `ownerTimeout` once the node is stopping.
        package var stopTimeout: Nanoseconds
        /// Whether committed changes have failed to take effect on this node.
        package var isStale: Bool
        /// Whether followers can borrow addresses, so that the holder can change within a term.
        package var lendsAddresses = true
        package var holdsWithoutQuorum: Bool = false
        package var witnesses: Set<NodeID> = []
        /// The peers whose last status report says that they can forward.
        package var forwardingPeers: Set<NodeID> = []
        package var unusableInterfaces: [NodeID: NodeImpairment] = [:]

        package init(pauseTolerance: Nanoseconds, ownerTimeout: Nanoseconds, stopTimeout: Nanoseconds, isStale: Bool) {
            self.pauseTolerance = pauseTolerance
            self.ownerTimeout = ownerTimeout
            self.stopTimeout = stopTimeout
            self.isStale = isStale
        }
    }

    package struct Conditions {
        let now: Instant
        let cluster: AddressView
        var policy: Policy
        /// The Ethernet address of the interface of each virtual address, unless it has no carrier.
        var links: [IPAddress: EthernetAddress]
        /// Whether the peer's packets do not cross the address's link, so that they cannot be forwarded.
        let isFromThisMachine: (TCPFlow) -> Bool
        /// Lists the kernel's unfinished connections to an address.
        let listConnections: (IPAddress) -> Set<TCPFlow>
        /// Lists those whose handshake has started since `MoveRequest.announce`, which is much quicker.
        let listNewConnections: (IPAddress) -> Set<TCPFlow>
        /// Whether a connection of the last listing is still in its handshake.
        let isHalfOpen: (TCPFlow) -> Bool
        /// No peer counts as silent before this time.
        var graceEnd = Instant.zero
        var isStopping = false

        package init(
            now: Instant, cluster: AddressView, policy: Policy, links: [IPAddress: EthernetAddress],
            isFromThisMachine: @escaping (TCPFlow) -> Bool, listConnections: @escaping (IPAddress) -> Set<TCPFlow>,
            listNewConnections: @escaping (IPAddress) -> Set<TCPFlow>, isHalfOpen: @escaping (TCPFlow) -> Bool
        ) {
            self.now = now
            self.cluster = cluster
            self.policy = policy
            self.links = links
            self.isFromThisMachine = isFromThisMachine
            self.listConnections = listConnections
            self.listNewConnections = listNewConnections
            self.isHalfOpen = isHalfOpen
        }

        var allowsLoneHolders: Bool { policy.holdsWithoutQuorum || cluster.raft.holdsAlone }
    }

    package enum Event: Sendable {
        case configured([IPAddress])
        case held(Set<IPAddress>)
        /// The node is a candidate, so it may hold addresses within milliseconds. By the time that this is handled,
        /// the view may already show the log after the election.
        case campaigning(lastTerm: Term)
        case message(ForwardingMessage, from: NodeID)
        case probeArrived(nonce: UInt32, for: IPAddress)
        /// This machine's firewall drops the packets of connections whose address has left.
        case inputFiltered
        /// An upgrade is about to replace this process.
        case upgrading
        /// A guard has reported that its gateway has exited.
        case gatewayDied(NodeID)
        /// Another node has shared records of connections to these addresses.
        case conceded(Set<IPAddress>)
        /// The rebuilder has dealt with an address that this node has gained. It has not reset the `remaining`.
        case rebuilt(IPAddress, restored: Set<TCPFlow>, remaining: [ConnectionRebuildRecord])
        /// The rebuilder is resetting connections that a node has dropped. That has no effect while an owner is awaited.
        case resetting([TCPFlow])
        case move(MoveRequest)
        /// Another node has offered a batch of its connections.
        case offered(Batch)
        /// The result of `Action.restore`.
        case restored(Batch, [TCPFlow]?)
        /// The result of `Action.export`: the frozen connections, and the time that the holder gets to reply.
        case exported([TCPFlow], timeout: Nanoseconds)
        /// The workers have released connections to this address.
        case released(IPAddress)

        /// Each address has its own reports and probes, and each turn visits all addresses.
        package var canShareTurn: Bool {
            switch self {
            case .message(.report, _), .message(.reply, _), .probeArrived: true
            default: false
            }
        }
    }

    /// A step of a `MoveAttempt`. The first two are answered by `Action.reportMove`.
    package enum MoveRequest: Equatable, Sendable {
        /// Probes the path, and tells the peers of the open connections while traffic flows.
        case announce(move: UInt64, Set<IPAddress>, to: NodeID)
        /// Adds the connections that have opened since, once new ones are blocked.
        case complete(move: UInt64)
        case cancel
        case stop
    }

    /// The reason why the connections of a move have to leave with their address.
    package enum MoveObstacle: Equatable, Sendable, CustomStringConvertible {
        case noPath(NodeID)
        case localClient(SocketAddress)
        case tooManyConnections
        case tooManyAddresses
        case addressLost
        case firewall

        package var description: String {
            switch self {
            case .noPath(let node): "node \(node) cannot forward packets to this node"
            case .localClient(let peer):
                "the client \(peer) is on this machine or the next holder, or behind another interface"
            case .tooManyConnections: "there are more than \(OwnedConnections.maxConnections)"
            case .tooManyAddresses: "more than \(ConnectionForwarding.maxAddressesPerMove) addresses have connections"
            case .addressLost: "the address has already left"
            case .firewall:
                "its firewall drops packets for a virtual address that has left, as a rule with `fib daddr type` does; "
                    + "accept established connections before that rule, and restart the node"
            }
        }
    }

    package struct Batch: Equatable, Sendable {
        package var id: UInt64
        package var address: IPAddress
        /// The node at the other end.
        package var peer: NodeID

        package init(id: UInt64, address: IPAddress, peer: NodeID) {
            self.id = id
            self.address = address
            self.peer = peer
        }
    }

    package enum Action: Equatable, Sendable {
        case send(ForwardingMessage, to: NodeID)
        case changeFlows(of: NodeID, IPAddress, added: [TCPFlow], removed: [TCPFlow])
        case setRules([Rules])
        /// Lets this node's connections to the address receive and send until then.
        case grant(IPAddress, until: Instant)
        case captureProbes(Bool)
        case sendProbes(nonce: UInt32, to: [IPAddress: EthernetAddress])
        case setDrain(Drain)
        /// Closes connections silently before the next action, and asks the holder to reset their clients.
        case drop(ConnectionSelection)
        /// Resets connections from this machine, because the holder may have no route to their clients.
        case abort(Set<TCPFlow>)
        /// Rebuilds the connections of an owner that has failed, or resets their clients.
        case rebuild(Set<TCPFlow>, of: NodeID)
        case reset([ConnectionRebuildRecord])
        /// Sends these records to all peers, as those of this holder's connections.
        case share([ConnectionRebuildRecord])
        /// Without an obstacle, the move may take its next step.
        case reportMove(UInt64, MoveObstacle?)
        /// Freezes released connections and offers them. It must be followed by `Event.exported`.
        case export(Batch)
        /// Erases the frozen connections.
        case erase(Batch)
        /// Continues the frozen connections here. They may get their captured packets only while the gate is open.
        case resume(Batch, replaysPackets: Bool)
        /// Relays the packets that have arrived for the erased connections. Without a target, the holder has not
        /// confirmed the commit, and is asked to reset the connections that it lacks.
        case finishExport(Batch, relayingTo: EthernetAddress?)
        /// Restores an offered batch without letting it send or receive. It must be followed by `Event.restored`.
        case restore(Batch)
        /// Serves a restored batch. With `onlyTLS`, it abandons the connections that another node could have rebuilt.
        case adopt(Batch, onlyTLS: Bool)
        case discard(Batch)
    }

    /// What the kernel does with the packets of one address.
    package struct Rules: Equatable, Sendable {
        package struct Owner: Equatable, Sendable {
            package var node: NodeID
            var mac: EthernetAddress
        }

        package var address: IPAddress
        /// Whether segments of unknown connections go unanswered instead of causing an RST.
        package var suppressesResets: Bool
        /// Whether packets are accepted under a grant.
        package var isOwner: Bool
        package var owners: [Owner]
        /// The senders of forwarded frames. Empty while nothing is forwarded.
        var peers: [EthernetAddress]
        /// Whether this node's connections are kept from sending on any interface.
        package var isSuspended = false
    }

    /// The addresses whose connections the workers are to migrate or close.
    package struct Drain: Equatable, Sendable {
        package var addresses: Set<IPAddress> = []
        package var holders: Set<NodeID> = []
        package var migrates = false
        /// Whether the time is up for requests and streams that are still in flight.
        package var isFinal = false

        package init() {}
    }

    /// What the rebuilder must know when this node gains an address.
    package struct TakeoverPlan: Sendable {
        /// The nodes that have listed all their connections, so that their records are obsolete.
        package var accountedFor: Set<NodeID> = []
        /// The connections that some node still serves.
        package var served: [Set<TCPFlow>] = []
        /// The last peer that has said that it holds the address. It may have granted the nodes whose records are older.
        package var lastHolder: (node: NodeID, heardAt: Instant)?
        /// Whether a silent node may return, so that nothing may be reset yet.
        package var awaitsOwner = false
        /// Whether every such node has just been heard, so that it can continue its connections itself.
        package var hasOwnerReturned = false
    }
}
