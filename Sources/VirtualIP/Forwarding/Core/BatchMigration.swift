import Posix
import Raft

/// Migrates connections from their owner to the holder in small batches, one at a time for each owner.
///
/// The holder already has the address, so its copies wait for a commit, which the owner sends after it has erased its
/// own. Until then the owner's are the only ones that can continue. If the commit is lost, neither does, so the owner
/// repeats it, and the holder waits for it even if a pause costs it the address.
struct BatchMigration {
    typealias Action = ConnectionForwarding.Action
    typealias Batch = ConnectionForwarding.Batch

    private enum Phase { case exporting, offered, committed }

    struct Import {
        var batch: Batch
        var flows: [TCPFlow]
        var deadline: Instant
        /// Whether another node may have held the address since the offer, and rebuilt connections from the owner's records.
        var wasAddressLost = false
    }

    private static let minCommitTimeout = Nanoseconds.seconds(1)
    private static let commitInterval = Nanoseconds.milliseconds(40)
    /// After a failure, the workers serve the connections for this long before they release them again.
    private static let retryDelay = Nanoseconds.milliseconds(200)
    /// After this many failures in a row, connections close after their response instead.
    private static let maxFailures = 10

    var pauseTolerance = Nanoseconds.zero
    private var nextID: UInt64
    private var outgoing: (batch: Batch, phase: Phase, deadline: Instant)?
    private var failures = 0
    private var retryAt = Instant.zero
    private var repeatCommitAt = Instant.distantFuture
    private var incoming: [Import] = []
    private var lastAdopted: [NodeID: UInt64] = [:]

    init(firstID: UInt64) { nextID = firstID }

    private var commitTimeout: Nanoseconds { max(Self.minCommitTimeout, pauseTolerance) }

    var migrates: Bool { failures < Self.maxFailures }

    func isBackingOff(at now: Instant) -> Bool { now < retryAt }

    func isImporting(_ addresses: Set<IPAddress>) -> Bool { incoming.contains { addresses.contains($0.batch.address) } }

    func deadline(at now: Instant) -> Instant {
        let own = [
            outgoing?.deadline, outgoing?.phase == .committed ? repeatCommitAt : nil, now < retryAt ? retryAt : nil,
        ]
        return (incoming.map(\.deadline) + own.compactMap(\.self)).min() ?? .distantFuture
    }

    // MARK: The owner

    mutating func resetFailures() { failures = 0 }

    /// A batch whose owner or holder is replaced between the erasure and the commit would be lost.
    mutating func postpone(until end: Instant) { retryAt = max(retryAt, end) }

    mutating func export(_ address: IPAddress, to holder: NodeID, _ actions: inout [Action]) {
        guard outgoing == nil else { return }
        nextID &+= 1
        let batch = Batch(id: nextID, address: address, peer: holder)
        outgoing = (batch, .exporting, .distantFuture)
        actions.append(.export(batch))
    }

    mutating func didExport(timeout: Nanoseconds?, at now: Instant) {
        guard let batch = outgoing?.batch, outgoing?.phase == .exporting else { return }
        outgoing = timeout.map { (batch, .offered, now + $0) }
    }

    mutating func handleReply(
        _ id: UInt64, isAccepted: Bool, from node: NodeID, at now: Instant, _ actions: inout [Action]
    ) {
        guard let batch = outgoing?.batch, outgoing?.phase == .offered, batch.id == id, batch.peer == node else {
            return
        }
        guard isAccepted else { return outgoing = (batch, .offered, now) }
        (outgoing, failures) = ((batch, .committed, now + commitTimeout), 0)
        repeatCommitAt = now + Self.commitInterval
        actions += [.erase(batch), .send(.batchCommitted(id), to: node)]
    }

    /// Returns the batch if this ends it.
    mutating func handleAdopted(_ id: UInt64, by node: NodeID) -> Batch? {
        guard outgoing?.phase == .committed, outgoing?.batch.id == id, outgoing?.batch.peer == node else { return nil }
        return outgoing.take()?.batch
    }

    // MARK: The holder

    mutating func didRestore(_ batch: Batch, _ flows: [TCPFlow]?, at now: Instant, _ actions: inout [Action]) {
        if let flows { incoming.append(Import(batch: batch, flows: flows, deadline: now + commitTimeout)) }
        actions.append(.send(.batchReply(batch.id, isAccepted: flows != nil), to: batch.peer))
    }

    mutating func setHeld(_ addresses: Set<IPAddress>) {
        for index in incoming.indices where !addresses.contains(incoming[index].batch.address) {
            incoming[index].wasAddressLost = true
        }
    }

    /// Returns the connections that this node serves from now on.
    mutating func handleCommit(_ id: UInt64, from node: NodeID) -> Import? {
        guard let index = incoming.firstIndex(where: { $0.batch.id == id && $0.batch.peer == node }) else { return nil }
        lastAdopted[node] = id
        return incoming.remove(at: index)
    }

    /// An owner that has missed the confirmation repeats its commit, and serves no released connection meanwhile.
    func hasAdopted(_ id: UInt64, from node: NodeID) -> Bool { lastAdopted[node] == id }

    mutating func discard(where isObsolete: (Batch) -> Bool, _ actions: inout [Action]) {
        actions += incoming.map(\.batch).filter(isObsolete).map(Action.discard)
        incoming.removeAll { isObsolete($0.batch) }
    }

    // MARK: Timeouts

    /// - Parameters:
    ///   - isWanted: Whether the batch's peer is still the holder that this node owns its address under.
    ///   - mayReceive: Whether this node's connections to the address may receive packets now.
    mutating func turn(
        at now: Instant, isWanted: (Batch) -> Bool, mayReceive: (IPAddress) -> Bool, _ actions: inout [Action]
    ) {
        // If the commit was lost, the connections exist nowhere, and the owner's own report may be lost too.
        for expired in incoming where now >= expired.deadline {
            let batch = expired.batch
            actions += [.discard(batch), .reset(ConnectionRebuildRecord.all(of: expired.flows))]
        }
        incoming.removeAll { now >= $0.deadline }
        guard let (batch, phase, deadline) = outgoing else { return }
        switch phase {
        case .exporting: break
        case .offered:
            guard now >= deadline || !isWanted(batch) else { return }
            (outgoing, failures, retryAt) = (nil, failures + 1, max(retryAt, now + Self.retryDelay))
            actions.append(.send(.batchAborted(batch.id), to: batch.peer))
            actions.append(.resume(batch, replaysPackets: mayReceive(batch.address)))
        case .committed where now >= deadline:
            outgoing = nil
            actions.append(.finishExport(batch, relayingTo: nil))
        case .committed:
            guard now >= repeatCommitAt else { return }
            repeatCommitAt = now + Self.commitInterval
            actions.append(.send(.batchCommitted(batch.id), to: batch.peer))
        }
    }
}
