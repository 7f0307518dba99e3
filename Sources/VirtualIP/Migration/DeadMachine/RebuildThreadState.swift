import Posix
import Raft

/// The state and the message handlers of the `ConnectionRebuilder` thread.
struct RebuildThreadState: ~Copyable {
    private let host: any MigrationHost
    private let stats: RebuildStats
    private let resetFilter: ResetFilter?
    private var connections = ConnectionRecordTable()
    private var ownership = AddressOwnershipTracker()
    private var orphans = PendingOrphanRecords()
    private(set) var resetter = ConnectionResetter()

    init(_ host: any MigrationHost, resetFilter: ResetFilter?, stats: RebuildStats) {
        self.host = host
        self.resetFilter = resetFilter
        self.stats = stats
    }

    /// The time at which `turn` is due even if no message arrives.
    var nextDeadline: Instant? { [orphans.deadline, resetter.nextDeadline].compactMap(\.self).min() }

    /// Runs the timers that are due. Call it after each batch of messages.
    mutating func turn() {
        resetOrphans(orphans.expire(at: .now()))
        resetter.turn()
        stats.setKnown(connections.idleCount)
    }

    mutating func shared(_ bytes: [UInt8], by node: NodeID) {
        let records = decodeRecords(bytes, from: node)
        store(records, from: node)
        abandon(ownership.concede(records.lazy.map(\.local.ip)), for: node)
    }

    mutating func moved(_ offer: MigrationOffer, by node: NodeID) {
        connections.removeRecords(for: Set(offer.addresses))
        store(offer.toReset, from: node)
    }

    /// Handles connections that `node` dropped. Resets those whose address this node holds but which do not exist here.
    mutating func abandoned(_ bytes: [UInt8], by node: NodeID) {
        let records = decodeRecords(bytes, from: node).filter { ownership.held.contains($0.local.ip) }
        let present = Set(SocketDiagnostics.knownFlows(to: Set(records.map(\.local.ip))))
        let absent = records.filter { !present.contains($0.flow) }
        if absent.isEmpty { return }
        resetClients(absent)
        Log.info("vip: closed \(absent.count) connections that another node had dropped")
    }

    mutating func store(_ records: [ConnectionRecord], from node: NodeID) {
        stats.addRefused(connections.insert(records, from: node, at: .now()))
    }

    mutating func stayed(at addresses: Set<IPAddress>) { connections.removeRecords(for: addresses) }

    mutating func orphaned(by node: NodeID) { connections.markOrphaned(from: node) }

    mutating func imported(_ flows: Set<ConnectionRecord.Flow>, ended: [ConnectionRecord.Flow]) {
        resetOrphans(orphans.resolve(resumed: flows, ended: ended.filter { ownership.held.contains($0.local.ip) }))
    }

    func leaderless() { resetFilter?.suppressResets(connections.addresses) }

    /// Sets the held addresses, and rebuilds the connections to the newly gained ones.
    mutating func setHeld(_ addresses: Set<IPAddress>) {
        let gained = ownership.setHeld(addresses)
        resetter.retain(for: addresses)
        let taken = connections.takeRecords(for: gained, at: .now())
        rebuild(taken.records)
        orphans.add(taken.orphaned, at: .now())
    }

    func stop() { resetFilter?.allowResets() }

    /// Resets the clients of a killed gateway's lost connections. Its guard sends only one RST, which can be lost, and
    /// only for the connections that it knows.
    private mutating func resetOrphans(_ records: [ConnectionRecord]) {
        if records.isEmpty { return }
        resetClients(records)
        Log.info("vip: closed \(records.count) connections of a killed gateway")
    }

    /// Turns off the reset filter and starts probing the clients, so that the kernel resets them.
    private mutating func resetClients(_ records: [ConnectionRecord]) {
        resetFilter?.allowResets()
        resetter.add(records)
    }

    /// Drops the local connections to addresses that `node` now holds, and sends it their list. It has no records of
    /// new connections, or of those that were busy during a move.
    private func abandon(_ addresses: Set<IPAddress>, for node: NodeID) {
        if addresses.isEmpty { return }
        for records in ConnectionRecordBatch.batches(of: SocketDiagnostics.knownFlows(to: addresses)) {
            host.send(.abandoned(records.encoded()), to: [node])
        }
        host.abandon(addresses)
    }

    private mutating func rebuild(_ records: [ConnectionRecord]) {
        if records.isEmpty { return }
        let startedAt = Instant.now()
        resetFilter?.suppressResets(Set(records.map(\.local.ip)))
        var driver = ConnectionRebuildDriver(records, host)
        driver.run(&resetter) { [resetFilter] in resetFilter?.allowResets() }
        stats.add(driver.outcome)
        Log.info(
            "vip: \(records.count) connections of the failed node: \(driver.outcome.restored) restored, "
                + "\(driver.outcome.ended) closed, \(driver.outcome.gone) already gone, after \(Instant.now() - startedAt)"
        )
    }

    private func decodeRecords(_ bytes: [UInt8], from node: NodeID) -> [ConnectionRecord] {
        do throws(BinaryDecodingError) { return try ConnectionRecordBatch(decoding: bytes).records } catch {
            Log.debug("vip: cannot read the connections that node \(node) shares: \(error)")
            return []
        }
    }
}

extension ResetFilter {
    /// The time after which the reset filter turns itself off. It is longer than a rebuild takes.
    private static let filterTimeout = Nanoseconds.milliseconds(1500)

    fileprivate func suppressResets(_ addresses: Set<IPAddress>) {
        if addresses.isEmpty { return }
        do throws(SystemError) { try enable(Array(addresses), for: Self.filterTimeout) } catch {
            Log.warning("vip: \(error)")
        }
    }

    fileprivate func allowResets() {
        do throws(SystemError) { try disable() } catch { Log.warning("vip: \(error)") }
    }
}
