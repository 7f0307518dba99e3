import Posix
import Raft

/// The state and the message handlers of the `ConnectionRebuilder` thread.
struct RebuildThreadState: ~Copyable {
    private let host: any MigrationHost
    private let tally: RebuildStats
    private let mute: ResetFilter?
    private var connections = ConnectionRecordTable()
    private var turnover = AddressOwnershipTracker()
    private var orphans = PendingOrphanRecords()
    private(set) var endings = ConnectionResetter()

    init(_ host: any MigrationHost, mute: ResetFilter?, tally: RebuildStats) {
        self.host = host
        self.mute = mute
        self.tally = tally
    }

    /// The time at which `turn` is due even if no message arrives.
    var nextDeadline: Instant? { [orphans.deadline, endings.nextDeadline].compactMap(\.self).min() }

    /// Runs the timers that are due. Call it after each batch of messages.
    mutating func turn() {
        end(orphans.expire(at: .now()))
        endings.turn()
        tally.known(connections.resting)
    }

    mutating func shared(_ bytes: [UInt8], by node: NodeID) {
        let records = records(bytes, of: node)
        take(records, from: node)
        abandon(turnover.concede(records.lazy.map(\.local.ip)), for: node)
    }

    mutating func moved(_ offer: MigrationOffer, by node: NodeID) {
        connections.forget(to: Set(offer.addresses))
        take(offer.left, from: node)
    }

    /// Handles connections that `node` dropped. Resets those whose address this node holds but which do not exist here.
    mutating func abandoned(_ bytes: [UInt8], by node: NodeID) {
        let records = records(bytes, of: node).filter { turnover.held.contains($0.local.ip) }
        let present = Set(SocketDiagnostics.knownFlows(to: Set(records.map(\.local.ip))))
        let absent = records.filter { !present.contains($0.flow) }
        if absent.isEmpty { return }
        tell(absent)
        Log.info("vip: closed \(absent.count) connections that another node had dropped")
    }

    mutating func take(_ records: [ConnectionRecord], from node: NodeID) {
        tally.refused(connections.take(records, from: node, at: .now()))
    }

    mutating func stayed(at addresses: Set<IPAddress>) { connections.forget(to: addresses) }

    mutating func orphaned(by node: NodeID) { connections.orphan(from: node) }

    mutating func imported(_ flows: Set<ConnectionRecord.Flow>, ended: [ConnectionRecord.Flow]) {
        end(orphans.settle(goingOn: flows, ended: ended.filter { turnover.held.contains($0.local.ip) }))
    }

    func leaderless() { mute?.mute(connections.addresses) }

    /// Sets the held addresses, and rebuilds the connections to the newly gained ones.
    mutating func hold(_ addresses: Set<IPAddress>) {
        let gained = turnover.hold(addresses)
        endings.keep(to: addresses)
        let taken = connections.take(to: gained, at: .now())
        rebuild(taken.records)
        orphans.add(taken.orphaned, at: .now())
    }

    func stop() { mute?.unmute() }

    /// Resets the clients of a killed gateway's lost connections. Its guard sends only one RST, which can be lost, and
    /// only for the connections that it knows.
    private mutating func end(_ records: [ConnectionRecord]) {
        if records.isEmpty { return }
        tell(records)
        Log.info("vip: closed \(records.count) connections of a killed gateway")
    }

    /// Turns off the reset filter and starts probing the clients, so that the kernel resets them.
    private mutating func tell(_ records: [ConnectionRecord]) {
        mute?.unmute()
        endings.add(records)
    }

    /// Drops the local connections to addresses that `node` now holds, and sends it their list. It has no records of
    /// new connections, or of those that were busy during a move.
    private func abandon(_ addresses: Set<IPAddress>, for node: NodeID) {
        if addresses.isEmpty { return }
        for records in ConnectionRecordBatch.notes(of: SocketDiagnostics.knownFlows(to: addresses)) {
            host.send(.abandoned(records.encoded()), to: [node])
        }
        host.abandon(addresses)
    }

    private mutating func rebuild(_ records: [ConnectionRecord]) {
        if records.isEmpty { return }
        let began = Instant.now()
        mute?.mute(Set(records.map(\.local.ip)))
        var run = ConnectionRebuildDriver(records, host)
        run.finish(&endings) { [mute] in mute?.unmute() }
        tally.add(run.outcome)
        Log.info(
            "vip: \(records.count) connections of the failed node: \(run.outcome.restored) restored, "
                + "\(run.outcome.ended) closed, \(run.outcome.gone) already gone, after \(Instant.now() - began)")
    }

    private func records(_ bytes: [UInt8], of node: NodeID) -> [ConnectionRecord] {
        do throws(BinaryDecodingError) { return try ConnectionRecordBatch(decoding: bytes).records } catch {
            Log.debug("vip: cannot read the connections that node \(node) shares: \(error)")
            return []
        }
    }
}

extension ResetFilter {
    /// The time after which the reset filter turns itself off. It is longer than a rebuild takes.
    private static let time = Nanoseconds.milliseconds(1500)

    fileprivate func mute(_ addresses: Set<IPAddress>) {
        if addresses.isEmpty { return }
        do throws(SystemError) { try begin(Array(addresses), for: Self.time) } catch { Log.warning("vip: \(error)") }
    }

    fileprivate func unmute() {
        do throws(SystemError) { try end() } catch { Log.warning("vip: \(error)") }
    }
}
