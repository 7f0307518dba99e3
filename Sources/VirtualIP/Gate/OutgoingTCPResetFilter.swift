import Posix
import Synchronization

/// Drops outgoing TCP RSTs, so that the kernel does not reset connections that have not been restored yet after their
/// address moved here. It uses nftables output rules with self-expiring set elements.
///
/// Only the set elements change while the node runs. Deleting a chain or closing the socket holds the nf_tables lock for
/// up to tens of milliseconds, which would delay the gate's renewal and let leases expire.
package final class OutgoingTCPResetFilter: ResetFilterSocketOwner {
    /// The netfilter socket, which is valid for the filter's lifetime. If another process holds a duplicate, this
    /// process exits without waiting for the kernel's slow close.
    package let socket: Int32
    private let table: Lock<NftablesTable>
    private let served: Lock<(addresses: [IPAddress], ports: ServedPorts)?> = Lock(nil)
    private let listeners: Lock<ListenerEndpoints> = Lock(ListenerEndpoints())

    /// Sets up the nftables table and rules that can drop outgoing RSTs, reusing those of an earlier process. Throws if
    /// nf_tables is unavailable or not permitted.
    package init(interface: String) throws(SystemError) {
        let layout: NftablesTable.Layout = { batch in
            batch.addOutputChain()
            for set in NftablesBatch.AddressSet.resetFilterSets { batch.add(set) }
            batch.clearRules()
            batch.addResetDropRules()
            batch.addForwardingOutputRules()
            ListenerEndpoints.addSetsAndRules(to: &batch)
        }
        var table = try NftablesTable("gwnode-rebuild-\(interface)", .inet, layout: layout)
        try table.commit("set up the TCP reset filter") { batch in
            batch.ensureTable()
            layout(&batch)
            batch.clear(.suspended4)
            batch.clear(.suspended6)
        }
        socket = table.socket.raw
        self.table = Lock(table)
    }

    /// This takes effect with the next `repair`, because the consensus thread must not wait for the kernel.
    package func dropRefusals(at addresses: [IPAddress], ports: ServedPorts) {
        served.withLock { $0 = (addresses, ports) }
    }

    /// Rebuilds the table if another program has damaged it, and updates the listeners in it.
    package func repair() throws(SystemError) {
        try table.withLock { table throws(SystemError) in _ = try table.repair() }
        // The last list stands if the kernel cannot give a new one, as does that of the old process in an upgrade.
        guard let (addresses, ports) = served.withLock({ $0 }),
            let open = try? ListenerEndpoints.open(at: addresses, ports: ports)
        else { return }
        try listeners.withLock { listeners throws(SystemError) in
            try table.withLock { table throws(SystemError) in try listeners.update(to: open, in: &table) }
        }
    }

    func remove() { try? table.withLock { table throws(SystemError) in try table.remove() } }

    /// Drops RSTs from `addresses` until `timeout` elapses, replacing any earlier addresses.
    package func enable(_ addresses: [IPAddress], for timeout: Nanoseconds) throws(SystemError) {
        try table.withLock { table throws(SystemError) in
            try table.commit("enable the TCP reset filter") { batch in
                batch.clear(.muted4)
                batch.clear(.muted6)
                batch.add(addresses, to: { .muted($0) }, timeoutMilliseconds: timeout.count / 1_000_000)
            }
        }
    }

    /// Replaces the addresses that answer no unknown connection, and those whose connections must not send.
    ///
    /// Unlike the gate, this chain covers all interfaces. TCP also backs off when it drops a segment, whereas the gate's
    /// drops count as local congestion, which uses up `tcp_retries2` in 8 s.
    package func restrictOutput(quiet: [IPAddress], suspended: [IPAddress]) throws(SystemError) {
        try table.withLock { table throws(SystemError) in
            try table.commit("restrict the output of virtual addresses") { batch in
                for set in NftablesBatch.AddressSet.forwardingOutputSets { batch.clear(set) }
                batch.add(quiet, to: { .quiet($0) }, timeoutMilliseconds: ForwardingTable.lifetimeMilliseconds)
                batch.add(suspended, to: { .suspended($0) }, timeoutMilliseconds: ForwardingTable.lifetimeMilliseconds)
            }
        }
    }

    /// Lends the socket for other tables and subsystems, because closing one more would delay a killed gateway's restart.
    func withSocket<Result: Sendable>(_ body: (inout NetfilterSocket) throws(SystemError) -> Result)
        throws(SystemError) -> Result
    {
        try table.withLock { table throws(SystemError) in try body(&table.socket) }
    }

    package func disable() throws(SystemError) {
        try table.withLock { table throws(SystemError) in
            try table.commit("disable the TCP reset filter") { batch in
                batch.clear(.muted4)
                batch.clear(.muted6)
            }
        }
    }
}
