import Posix

/// Computes the timeouts of the nftables set elements that admit packets for a virtual address, so that the kernel
/// never accepts them after the lease.
///
/// The kernel counts a timeout in ticks from the moment at which it commits the transaction. It rounds less than one
/// tick up to one, and the last tick may be cut short.
package struct NftablesGateTimeout: Sendable {
    /// The longest kernel tick for which permits are used, which are short-lived nftables set elements that give a
    /// transaction a deadline. With a longer tick (HZ=100), a permit would take up most of a lease.
    private static let maxTick = Nanoseconds.milliseconds(5)
    private static let minPermitDuration = Nanoseconds.milliseconds(4)

    /// The length of one kernel tick (jiffy).
    package let tick: Nanoseconds
    /// The maximum lifetime of a permit (an nftables set element whose expiry makes a late transaction fail), or nil if
    /// permits are not used. It spans at least two ticks, because a one-tick timeout could expire immediately.
    package let permitDuration: Nanoseconds?
    /// How long before the lease expires the kernel may already drop packets for a virtual address, because nftables
    /// timeouts are coarse. Nil if that would be most of a lease.
    package let maxEarlyClose: Nanoseconds?

    /// Creates the timeout calculator. `tolerance` is the time that submitting a transaction to the kernel may take.
    package init(tick: Nanoseconds, tolerance: Nanoseconds = .zero) {
        self.tick = tick
        // The nftables timeouts are rounded down to whole milliseconds, so they can expire up to another millisecond
        // early.
        maxEarlyClose = tick > Self.maxTick ? nil : tick + tolerance + .milliseconds(1)
        let ticks = Nanoseconds.milliseconds(UInt64((tick * 2).milliseconds.rounded(.up)))
        permitDuration = tick > Self.maxTick ? nil : max(ticks, Self.minPermitDuration)
    }

    /// Returns the timeout for an nftables set element that must expire by `end`, if the kernel commits it no later
    /// than `latest`. Returns nil if less than a kernel tick lies between the two.
    package func milliseconds(from latest: Instant, until end: Instant) -> UInt64? {
        end >= latest + tick ? (end - latest).count / 1_000_000 : nil
    }
}
