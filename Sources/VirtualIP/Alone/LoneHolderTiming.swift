import Posix
import Raft

/// The intervals with which a node takes and keeps virtual addresses without a quorum.
package enum LoneHolderTiming {
    /// The duration of a lone holder's local lease.
    package static let lease = Nanoseconds.milliseconds(500)
    static let renewalInterval = Nanoseconds.milliseconds(100)
    /// A lease that ends within this time counts as lapsed, because a renewal might reach the guard too late.
    static let renewalAllowance = Nanoseconds.milliseconds(20)

    /// One probe is too few, because a late renewal closes the gate of a live holder for a moment.
    package static let probeCount = 5
    package static let probeInterval = Nanoseconds.milliseconds(100)
    /// Probes that are further apart prove nothing, because the process was paused between them.
    static let maxProbeAge = Nanoseconds.milliseconds(600)
    /// The time between the first probes of two successive voters.
    static let slot = Nanoseconds.milliseconds(100)
    /// How long other machines' probes can postpone this node's. Monitoring tools send probes too.
    static let maxDeferral = Nanoseconds.seconds(2)
    static let heldProbeInterval = Nanoseconds.milliseconds(250)
    static let announcementInterval = Nanoseconds.seconds(1)
    /// How long a leader keeps announcing every second after the last missing voter has returned.
    static let announcementsAfterReturn = Nanoseconds.seconds(3)
    /// The shortest time between two probes or announcements, because switches limit the rate of ARP packets.
    package static let packetGap = Nanoseconds.milliseconds(20)
    /// With more addresses, one packet at a time would exceed `maxProbeAge`.
    static let addressesPerPacket = 16

    static let routerInterval = Nanoseconds.milliseconds(500)
    static let routerRetryInterval = Nanoseconds.milliseconds(200)
    /// Answers that are further apart show that a query was lost.
    static let maxRouterGap: Nanoseconds = routerInterval + probeInterval / 2
    package static let routerTimeout = Nanoseconds.seconds(2)

    /// With more than two voters, a node's state counts as recent for this long after it heard a leader or held alone.
    package static let maxStateAge = Nanoseconds.seconds(600)
}

extension RaftTiming {
    /// How long a node without a leader waits before it probes. A majority can elect a leader in this time.
    var loneHolderWait: Nanoseconds { maxElectionTimeout + leaseWaitTime }

    /// The remaining lease at which a leader of two voters switches to a local lease. One lost heartbeat brings it
    /// there, well before the gate closes.
    var loneHolderSwitchLead: Nanoseconds { (leaseDuration - heartbeatInterval) * 2 / 3 }
}
