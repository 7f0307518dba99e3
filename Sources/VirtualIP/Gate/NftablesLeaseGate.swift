import CLinux
import Glibc
import Posix

/// Fences virtual addresses with nftables. The kernel drops inbound packets for an address unless it is in the `alive`
/// set, whose elements expire with the lease even if no gwnode process is running.
///
/// A timeout can expire up to one tick early but never late. However, it counts from when the kernel commits the
/// transaction, and other nf_tables users can delay that indefinitely. So every transaction that adds an element also
/// deletes a self-expiring one, and fails as a whole if that has expired. The deleted element is either the address's
/// previous element or a short-lived *permit*.
package struct NftablesLeaseGate: ~Copyable {
    /// The time that submitting a lease renewal to nftables may take. Set element timeouts are shortened by this
    /// amount, so that they do not outlast the lease.
    private static let tolerance = Nanoseconds.milliseconds(1)
    /// The number of addresses whose transaction fits into `tolerance`.
    private static let addressesWithoutExtraTime: Int = 16
    /// The time that each further address adds to a transaction.
    private static let timePerAddress = Nanoseconds.microseconds(12)
    private static let maxAttempts = 5
    /// An element with less time left may have expired by itself, up to one kernel tick early.
    private static let minTimeToReopen = Nanoseconds.milliseconds(10)

    private var table: NftablesTable
    private let timeouts = NftablesGateTimeout(tick: NftablesLeaseGate.tick(), tolerance: tolerance)
    /// The virtual addresses that the nftables rules filter, or nil if they are unknown because an earlier process may
    /// have left some.
    private var gated: Set<IPAddress>?
    /// The virtual addresses whose packets nftables currently accepts, each with the latest time at which the kernel
    /// starts dropping them again.
    private var openUntil: [IPAddress: Instant] = [:]
    private var leaseEnd = Instant.zero
    /// The machine's own addresses, which must never be filtered.
    private var exempt: Set<IPAddress> = []
    private var permitCounter: UInt32 = 0
    private static let blockMilliseconds: UInt64 = 1000

    /// Creates the nftables gate on `interface` in its closed state, in which it drops packets for virtual addresses.
    /// It covers the addresses that an earlier process gated there and those passed to `setGatedAddresses` later.
    /// A nil `interface` stands for all of them. Throws if nf_tables is unavailable or not permitted.
    package static func makeClosed(_ interface: String?, table: String) throws(SystemError) -> NftablesLeaseGate {
        if interface != nil, let gate = try? makeClosed(interface, table: table, gatesEgress: true) { return gate }
        return try makeClosed(interface, table: table, gatesEgress: false)
    }

    private static func makeClosed(_ interface: String?, table: String, gatesEgress: Bool) throws(SystemError)
        -> NftablesLeaseGate
    {
        var kernelTable = try NftablesTable(table, interface == nil ? .inet : .netdev) { batch in
            for set in NftablesBatch.AddressSet.gateSets { batch.add(set) }
            guard let interface else { return batch.addRoutedGate() }
            batch.addIngressChain(on: interface)
            batch.addGateRules()
            if gatesEgress { batch.addEgressGate(on: interface) }
        }
        if kernelTable.lacks(.table) {
            try kernelTable.rebuild()
        } else {
            // An address from an earlier process may still be assigned, so keep the existing rules. A packet could slip
            // through while they are replaced.
            try kernelTable.commit("close the gate \(table)") { batch in
                batch.clear(.alive4)
                batch.clear(.alive6)
            }
            // Some kernels delete the chain with its interface, but keep the table and sets.
            try kernelTable.repair()
        }
        return NftablesLeaseGate(table: kernelTable)
    }

    /// Rebuilds the table if another program has damaged it, and reopens the gate for the rest of the lease. The next
    /// renewal would do that too, but none comes during an upgrade.
    mutating func repair() throws(SystemError) {
        try table.repair()
        let soon = Instant.now() + Self.minTimeToReopen
        let current = openUntil.filter { $0.value > soon }
        guard let end = current.values.min(),
            current.keys.byVersion.contains(where: { table.lacks(anyOf: $0, in: .alive($0[0])) })
        else { return }
        for address in current.keys { openUntil[address] = nil }
        _ = try open(Array(current.keys), until: min(end, leaseEnd))
    }

    /// Replaces the table with a closed one.
    mutating func recreate() throws(SystemError) {
        try table.rebuild()
        openUntil = [:]
    }

    private init(table: consuming NftablesTable) { self.table = table }

    /// Returns the kernel's tick length, at least one millisecond, from the resolution of the coarse monotonic clock.
    package static func tick() -> Nanoseconds {
        var resolution = timespec()
        clock_getres(CLOCK_MONOTONIC_COARSE, &resolution)
        return max(Nanoseconds(UInt64(resolution.tv_nsec)), .milliseconds(1))
    }

    package var maxEarlyClose: Nanoseconds? { timeouts.maxEarlyClose.map { $0 + Self.extraTime(for: openUntil.count) } }

    private static func extraTime(for addressCount: Int) -> Nanoseconds {
        timePerAddress * UInt64(max(addressCount - addressesWithoutExtraTime, 0))
    }

    /// Returns the name of the gate's table. It includes the interface in the gateway's node file, if that is another
    /// one, because a second gateway may have its own gate on `interface`.
    package static func tableName(for interface: String, besides main: String? = nil) -> String {
        main.map { "gwnode-\($0)/\(interface)" } ?? "gwnode-\(interface)"
    }

    /// Sets the addresses whose packets are dropped unless the gate is open for them. Pass `keepingOthers` to add to
    /// the current set while any of its addresses may be assigned, because a packet can slip through while a set is
    /// replaced.
    package mutating func setGatedAddresses(_ addresses: Set<IPAddress>, keepingOthers: Bool) throws(SystemError) {
        guard addresses != gated else { return }
        try table.commit("add addresses to the gate") { batch in
            if !keepingOthers {
                batch.clear(.virtual4)
                batch.clear(.virtual6)
            }
            batch.add(addresses, to: { .virtual($0) })
        }
        gated = keepingOthers ? nil : addresses
    }

    /// Accepts packets for `addresses` until `end`, the expiry of a currently valid lease. Returns false if the kernel
    /// did not commit the change in time; the addresses then stay closed until the next call.
    package mutating func open(_ addresses: [IPAddress], until end: Instant) throws(SystemError) -> Bool {
        leaseEnd = end
        if try renew(addresses, until: end) { return true }
        for attempt in 1...Self.maxAttempts where Instant.now() < end {
            guard try openWithPermit(addresses, until: end) else { continue }
            // Opening the gate with a permit (a short-lived set element that acts as a commit deadline) shortens the
            // timeout by the permit's lifetime. On the first attempt, renew to recover that time.
            if attempt > 1 { return true }
            if try renew(addresses, until: end) { return true }
        }
        try close(addresses)
        return false
    }

    /// Extends the nftables timeouts of virtual addresses that are accepting packets. Returns false if one had already
    /// expired, or if the commit took so long that packets might be accepted after `end`.
    private mutating func renew(_ addresses: [IPAddress], until end: Instant) throws(SystemError) -> Bool {
        let (now, tolerance) = (Instant.now(), Self.tolerance + Self.extraTime(for: addresses.count))
        guard addresses.allSatisfy({ openUntil[$0].map { $0 > now } ?? false }),
            let timeout = timeouts.milliseconds(from: now + tolerance, until: end)
        else { return false }
        do throws(SystemError) {
            try table.commit("open the gate") { batch in
                batch.delete(addresses, from: { .alive($0) })
                batch.add(addresses, to: { .alive($0) }, timeoutMilliseconds: timeout)
            }
        } catch {
            guard error.code == ENOENT else { throw error }
            for address in addresses { openUntil[address] = nil }
            return false
        }
        let done = Instant.now()
        for address in addresses { openUntil[address] = done + .milliseconds(timeout) }
        return done - now <= tolerance
    }

    /// Makes nftables accept packets for `addresses` until `end`, in a transaction that a short-lived set element (the
    /// permit) makes fail if it commits late. It is for addresses that are closed or may be open for too long. Returns
    /// false if the caller must retry.
    private mutating func openWithPermit(_ addresses: [IPAddress], until end: Instant) throws(SystemError) -> Bool {
        let now = Instant.now()
        guard timeouts.milliseconds(from: now + (timeouts.permitDuration ?? Self.tolerance), until: end) != nil else {
            return false
        }
        let permit = try addPermit()
        let latest = (permit?.end ?? now + Self.tolerance) + Self.extraTime(for: max(addresses.count, openUntil.count))
        guard let timeout = timeouts.milliseconds(from: latest, until: end) else { return false }
        // The nftables sets of accepted addresses are flushed below, so add the other accepted addresses again with
        // their remaining time.
        var open = openUntil.compactMapValues { timeouts.milliseconds(from: latest, until: min($0, end)) }
        for address in addresses { open[address] = timeout }
        // A firewall reload may have replaced the table with a saved one that predates some of the addresses.
        let fenced = addresses.filter { !exempt.contains($0) }
        do throws(SystemError) {
            try table.commit("open the gate") { batch in
                if let permit { batch.delete(permit.name, from: .alive4) }
                batch.add(fenced, to: { .virtual($0) })
                batch.clear(.alive4)
                batch.clear(.alive6)
                for (timeout, group) in Dictionary(grouping: open, by: \.value) {
                    batch.add(group.map(\.key), to: { .alive($0) }, timeoutMilliseconds: timeout)
                }
            }
        } catch {
            // ENOENT means that the permit, the set element that acts as the transaction's deadline, expired before the
            // kernel committed.
            guard error.code == ENOENT, permit != nil else { throw error }
            return false
        }
        let done = Instant.now()
        let committedAt = permit == nil ? done : min(latest, done)
        openUntil = open.mapValues { committedAt + .milliseconds($0) }
        return permit != nil || done <= latest
    }

    /// Adds a permit: a short-lived set element that matches no packet and serves as a deadline for the next
    /// transaction. Returns nil if the kernel tick is too coarse.
    private mutating func addPermit() throws(SystemError) -> (name: IPAddress, end: Instant)? {
        guard let duration = timeouts.permitDuration else { return nil }
        permitCounter = permitCounter % 0xff_ffff + 1
        // The permit is only a self-expiring marker in the nftables set, so use an address in 0.0.0.0/8 ("this
        // network", RFC 1122), to which no packet is sent.
        let name = IPAddress(v4: permitCounter)
        try table.commit("prepare to open the gate") {
            $0.add(name, to: .alive4, timeoutMilliseconds: duration.count / 1_000_000)
        }
        return (name, .now() + duration)
    }

    /// Drops SYNs to `addresses` for one second, replacing any earlier block.
    package mutating func blockNewConnections(_ addresses: Set<IPAddress>) throws(SystemError) {
        try table.commit("block new connections") { batch in
            batch.clear(.held4)
            batch.clear(.held6)
            batch.add(addresses, to: { .held($0) }, timeoutMilliseconds: Self.blockMilliseconds)
        }
    }

    /// Keeps this machine from routing packets for `address` for `duration`. Only a gate on all interfaces can do that.
    mutating func stopForwarding(_ address: IPAddress, for duration: Nanoseconds) throws(SystemError) {
        try table.commit("stop forwarding an address") {
            $0.renew(address, in: .withdrawn(address), timeoutMilliseconds: duration.count / 1_000_000)
        }
    }

    /// With `passingResets`, outgoing RSTs still pass for one second.
    package mutating func close(_ addresses: [IPAddress], passingResets: Bool = false) throws(SystemError) {
        let open = addresses.filter { openUntil.removeValue(forKey: $0) != nil }
        if open.isEmpty { return }
        try table.commit("close the gate") { batch in
            // The element may have expired, and a transaction that fails holds the kernel's lock for tens of milliseconds.
            batch.add(open, to: { .alive($0) }, timeoutMilliseconds: Self.blockMilliseconds)
            batch.delete(open, from: { .alive($0) })
            if passingResets { batch.add(open, to: { .resetting($0) }, timeoutMilliseconds: Self.blockMilliseconds) }
        }
    }

    /// Stops filtering `addresses` with nftables, because they are the machine's own and must stay reachable without a
    /// lease.
    package mutating func ungate(_ addresses: Set<IPAddress>) throws(SystemError) {
        exempt = addresses
        guard !addresses.isEmpty else { return }
        try table.commit("remove addresses from the gate") { batch in
            // Add the elements first, because deleting a missing element would fail the whole nftables transaction.
            batch.add(addresses, to: { .virtual($0) })
            batch.delete(addresses, from: { .virtual($0) })
        }
    }

    /// Deletes the gate's nftables table. Call this only when none of the virtual addresses is assigned on the machine.
    package mutating func remove() throws(SystemError) { try table.remove() }
}
