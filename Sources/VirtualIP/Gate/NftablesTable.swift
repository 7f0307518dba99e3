import CLinux
import Glibc
import Posix

/// Commits transactions on one nf_tables table through a netfilter netlink socket, and rebuilds the table if another
/// program removes or flushes it, as a reload of the machine's firewall does.
struct NftablesTable: ~Copyable {
    /// Adds the sets, chains and rules of a table to a batch.
    typealias Layout = @Sendable (inout NftablesBatch) -> Void

    /// The interval at which owners call `repair`, so that a failover rarely has to wait for a rebuild.
    static let checkInterval = Nanoseconds.seconds(1)

    var socket: NetfilterSocket
    private let name: String
    private let family: NftablesBatch.Family
    private let layout: Layout
    private let sets: [NftablesBatch.AddressSet]
    private let ruleCount: Int
    /// The elements that a rebuild restores, each with its expiry.
    private var elements: [NftablesBatch.Element: Instant] = [:]

    /// Opens the netlink socket without creating the table. Throws if the kernel has no nf_tables.
    init(_ name: String, _ family: NftablesBatch.Family, layout: @escaping Layout) throws(SystemError) {
        socket = try NetfilterSocket()
        self.name = name
        self.family = family
        self.layout = layout
        var batch = NftablesBatch(table: name, family, sequence: 0)
        layout(&batch)
        sets = batch.addedSets
        ruleCount = batch.addedRuleCount
    }

    /// Commits the messages that `fill` adds to the batch as one atomic transaction. If that fails because the table is
    /// damaged, it rebuilds the table and tries once more.
    mutating func commit(_ operation: String, _ fill: (inout NftablesBatch) -> Void) throws(SystemError) {
        do throws(SystemError) { try commitOnce(operation, fill) } catch {
            guard error.code == ENOENT, try repair() else { throw error }
            try commitOnce(operation, fill)
        }
    }

    /// Rebuilds the table if it is dormant or lacks a rule, a set or a permanent element, and returns whether it did.
    @discardableResult
    mutating func repair() throws(SystemError) -> Bool {
        guard isDamaged() else { return false }
        try rebuild()
        Log.warning("vip: restored the nftables table \(name), which another program had removed or changed")
        return true
    }

    /// Creates or replaces the table in one transaction, with all its elements except those of leases.
    mutating func rebuild() throws(SystemError) {
        let exists = !lacks(.table)
        let (layout, elements, now) = (layout, elements, Instant.now())
        try commitOnce("create the nftables table \(name)") { batch in
            // Another program may have removed the table since the query.
            batch.ensureTable()
            if exists {
                batch.deleteTable()
                batch.addTable()
            }
            layout(&batch)
            for (element, expiry) in elements where expiry >= now + .milliseconds(1) {
                let timeout = expiry == .distantFuture ? nil : (expiry - now).count / 1_000_000
                batch.add(element.address, to: element.set, timeoutMilliseconds: timeout)
            }
        }
    }

    mutating func remove() throws(SystemError) {
        try commitOnce("remove the nftables table \(name)") { $0.deleteTable() }
    }

    mutating func lacks(_ query: NftablesBatch.Query) -> Bool { count(query) == 0 }

    /// Returns whether `set` lacks one of the addresses. The kernel queues a reply for each, so a query names only some.
    mutating func lacks(anyOf addresses: [IPAddress], in set: NftablesBatch.AddressSet) -> Bool {
        addresses.chunks(of: 64).contains { lacks(.elements(Array($0), set)) }
    }

    mutating func encodedElements(of set: String) -> [UInt8] {
        let reference: [NftablesAttribute] = NftablesBatch(table: name, family, sequence: 0).reference(to: set)
        var bytes: [UInt8] = []
        socket.dump(NFT_MSG_GETSETELEM, family: family.number, reference) { _, elements in
            bytes += elements
            return true
        }
        return bytes
    }

    private mutating func isDamaged() -> Bool {
        if let found = count(.rules), found < ruleCount { return true }
        if socket.isDormant(name, family) { return true }
        let permanent = Dictionary(grouping: elements.filter { $0.value == .distantFuture }.keys, by: \.set)
        if sets.contains(where: { lacks(.set($0)) }) { return true }
        return permanent.contains { set, members in
            set.withCopy.contains { lacks(anyOf: members.map(\.address), in: $0) }
        }
    }

    private mutating func count(_ query: NftablesBatch.Query) -> Int? { socket.count(query, in: name, family) }

    private mutating func commitOnce(_ operation: String, _ fill: (inout NftablesBatch) -> Void) throws(SystemError) {
        for change in try socket.commit(operation, in: name, family, fill) { record(change) }
    }

    private mutating func record(_ change: NftablesBatch.ElementChange) {
        switch change {
        case .add(let element, let timeout):
            if element.set.isLeased { return }
            elements[element] = timeout.map { Instant.now() + .milliseconds($0) } ?? .distantFuture
        case .delete(let element): elements[element] = nil
        case .clear(let set): for element in elements.keys where element.set == set { elements[element] = nil }
        }
    }
}
