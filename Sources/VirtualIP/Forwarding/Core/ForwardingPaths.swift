import Posix
import Raft

/// Finds out from which peers forwarded frames reach this node. Some networks drop a frame whose source address is not
/// the sender's, and not every peer takes part in forwarding.
struct ForwardingPaths {
    typealias Action = ConnectionForwarding.Action

    private enum Result { case open, blocked }

    private struct Probe {
        var nonce: UInt32
        var missing: Set<IPAddress>
        var deadline: Instant
        var isSent = false
    }

    private struct Path {
        /// Whether the peer has shown that it takes part in forwarding.
        var participates = false
        var result: Result?
        var probe: Probe?
        /// The probes in a row that the peer has not answered, and those whose frames have not arrived.
        var unanswered = 0
        var lost = 0
        /// Is repeated until the peer answers, so that a late answer counts.
        var nonce: UInt32 = 0
        var nextAt = Instant.zero
    }

    private static let replyTimeout = retryInterval
    /// How much later than the peer's reply its frames may arrive.
    private static let frameTimeout = Nanoseconds.milliseconds(100)
    private static let retryInterval = Nanoseconds.seconds(1)
    private static let inUseInterval = Nanoseconds.seconds(2)
    private static let blockedInterval = Nanoseconds.seconds(10)
    private static let openInterval = Nanoseconds.seconds(60)
    private static let maxUnanswered = 2
    /// A peer that says that it forwards is merely slow, whereas another may have restarted without forwarding.
    private static let maxUnansweredIfForwarding = 30
    private static let maxLost = 3
    /// A switch that has restarted passes no frames while spanning tree listens and learns, which takes 30 s.
    private static let switchStartTime: Nanoseconds = .seconds(35)

    private var paths: [NodeID: Path] = [:]
    private var connected: [NodeID] = []
    private var links: [IPAddress: EthernetAddress] = [:]
    /// The end of `switchStartTime` after the last outage that took the carrier of all nodes.
    private var switchReadyAt: Instant = .zero
    private var isCapturing = false
    private var nonce: UInt32
    private(set) var deadline = Instant.zero

    init(nonce: UInt32) { self.nonce = nonce }

    var open: [NodeID] { paths.filter { $0.value.result == .open }.keys.sorted() }
    var blocked: [NodeID] { connected.filter { paths[$0]?.result == .blocked }.sorted() }

    /// An open path that has missed a probe has no result until the next ones, because a move that fell back on account
    /// of a stall would cut its streams.
    func hasResult(_ node: NodeID) -> Bool {
        guard let path = paths[node] else { return true }
        return path.probe == nil && path.nextAt != .zero && (path.result != .open || path.unanswered + path.lost == 0)
    }

    mutating func forget() { paths = [:] }

    mutating func probeNow(_ node: NodeID) { if paths[node]?.probe == nil { paths[node]?.nextAt = .zero } }

    mutating func handleHello(from node: NodeID) {
        paths[node, default: Path()].participates = true
        (paths[node]!.probe, paths[node]!.nextAt) = (nil, .zero)
    }

    mutating func handleRequest(
        _ nonce: UInt32, _ targets: [IPAddress: EthernetAddress], from node: NodeID, _ actions: inout [Action]
    ) {
        if paths[node]?.participates != true { handleHello(from: node) }
        guard targets.keys.allSatisfy({ links[$0] != nil }) else { return }
        actions += [.sendProbes(nonce: nonce, to: targets), .send(.probeSent(nonce: nonce), to: node)]
    }

    mutating func handleSent(_ nonce: UInt32, by node: NodeID, at now: Instant) {
        guard paths[node]?.probe?.nonce == nonce else { return }
        (paths[node]!.probe!.isSent, paths[node]!.probe!.deadline) = (true, now + Self.frameTimeout)
    }

    mutating func handleFrame(_ nonce: UInt32, for address: IPAddress) {
        for (node, path) in paths where path.probe?.nonce == nonce { paths[node]?.probe?.missing.remove(address) }
    }

    /// - Parameters:
    ///   - isInUse: Whether connections depend on a path, whose failure must then be noticed soon.
    ///   - hasConnections: Whether connections would end with a path, even if they are only suspended.
    mutating func turn(
        _ conditions: ConnectionForwarding.Conditions, isInUse: Bool, hasConnections: Bool, _ actions: inout [Action]
    ) {
        let peers = conditions.cluster.connectedPeers
        if conditions.links.isEmpty, !peers.isEmpty, conditions.policy.forwardingPeers.isDisjoint(with: peers) {
            switchReadyAt = conditions.now + Self.switchStartTime
        }
        let awaitsSwitch: Bool = hasConnections && conditions.now < switchReadyAt
        for node in peers where !connected.contains(node) || links != conditions.links { probeNow(node) }
        (connected, links, deadline) = (peers, conditions.links, .distantFuture)
        var requests: [Action] = []
        for node in peers where !links.isEmpty {
            var path = paths[node] ?? Path()
            if let end = path.probe?.deadline { path.probe?.deadline = max(end, conditions.graceEnd) }
            endProbe(
                &path, isInUse: isInUse, peerForwards: conditions.policy.forwardingPeers.contains(node),
                awaitsSwitch: awaitsSwitch, at: conditions.now)
            if isInUse { path.nextAt = min(path.nextAt, conditions.now + Self.inUseInterval) }
            if path.probe == nil, conditions.now >= path.nextAt {
                requests.append(.send(startProbe(&path, at: conditions.now), to: node))
            }
            deadline = min(deadline, path.probe?.deadline ?? path.nextAt)
            paths[node] = path
        }
        if case let isNeeded = deadline != .distantFuture && peers.contains(where: { paths[$0]?.probe != nil }),
            isNeeded != isCapturing
        {
            isCapturing = isNeeded
            actions.append(.captureProbes(isNeeded))
        }
        actions += requests
    }

    private mutating func startProbe(_ path: inout Path, at now: Instant) -> ForwardingMessage {
        path.nextAt = now + Self.retryInterval
        guard path.participates else { return .hello }
        if path.unanswered == 0 {
            nonce &+= 1
            path.nonce = nonce
        }
        path.probe = Probe(nonce: path.nonce, missing: Set(links.keys), deadline: now + Self.replyTimeout)
        return .probeRequest(nonce: path.nonce, targets: links)
    }

    private func endProbe(_ path: inout Path, isInUse: Bool, peerForwards: Bool, awaitsSwitch: Bool, at now: Instant) {
        guard let probe = path.probe, probe.missing.isEmpty || now >= probe.deadline else { return }
        path.probe = nil
        // The new process of an upgrade has connections before it has results.
        let mayBeNeeded = path.result == .open || path.result == nil && isInUse
        if probe.missing.isEmpty {
            path = Path(participates: true, result: .open, nextAt: now + Self.openInterval)
        } else if awaitsSwitch, path.result == .open {
            // What all nodes suffer says nothing about this path.
            path.lost = 1
        } else if probe.isSent {
            // One failure may be a moment's outage, and must not end the connections that depend on this path.
            (path.lost, path.unanswered) = (path.lost + 1, 0)
            if mayBeNeeded, path.lost < Self.maxLost { return }
            path = Path(participates: true, result: .blocked, nextAt: now + Self.blockedInterval)
        } else {
            path.unanswered += 1
            let limit = peerForwards ? Self.maxUnansweredIfForwarding : Self.maxUnanswered
            if path.unanswered >= limit { path = Path(nextAt: path.nextAt) }
        }
    }
}
