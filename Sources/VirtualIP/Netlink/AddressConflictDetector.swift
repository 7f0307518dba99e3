import Posix

/// Decides whether another machine answers for an address that this one holds. This is a pure state machine.
///
/// An address is probed shortly after it is claimed, and then periodically. A single reply may be a late one from the
/// previous holder, so only a second reply confirms a conflict.
package struct AddressConflictDetector: Sendable {
    package typealias MACAddress = [UInt8]

    package static let firstPause = Nanoseconds.milliseconds(200)
    /// The delay between a first reply and the probe that confirms the conflict.
    package static let doubtPause = Nanoseconds.milliseconds(500)
    package static let longPause = Nanoseconds.seconds(10)
    /// A conflict is cleared after this many consecutive probes without a reply.
    private static let silences = 3

    private struct ProbeState: Equatable, Sendable {
        var nextQuestion: Instant
        var unanswered = 0
        var suspect: MACAddress?
        var suspectedAt = Instant.zero
        var isCertain = false
    }

    private var watches: [IPAddress: ProbeState] = [:]

    package init() {}

    package mutating func hold(_ addresses: Set<IPAddress>, at now: Instant) {
        watches = watches.filter { addresses.contains($0.key) }
        for address in addresses where watches[address] == nil {
            watches[address] = ProbeState(nextQuestion: now + Self.firstPause)
        }
    }

    package var nextDeadline: Instant { watches.values.map(\.nextQuestion).min() ?? .distantFuture }

    /// Returns the addresses to probe now, and schedules their next probes.
    package mutating func questions(at now: Instant) -> [IPAddress] {
        let due = watches.filter { now >= $0.value.nextQuestion }.keys
        for address in due { Self.ask(&watches[address]!, at: now) }
        return due.sorted { ($0.high, $0.low) < ($1.high, $1.low) }
    }

    private static func ask(_ watch: inout ProbeState, at now: Instant) {
        watch.unanswered += 1
        if watch.unanswered > silences { (watch.suspect, watch.isCertain) = (nil, false) }
        watch.nextQuestion = now + (watch.suspect == nil || watch.isCertain ? longPause : doubtPause)
    }

    /// Records that the machine with the MAC address `mac` claims to have `address`.
    package mutating func heard(_ address: IPAddress, from hardware: MACAddress, at now: Instant) {
        guard var watch = watches[address] else { return }
        watch.unanswered = 0
        if watch.suspect != hardware {
            (watch.suspect, watch.suspectedAt, watch.isCertain) = (hardware, now, false)
            watch.nextQuestion = min(watch.nextQuestion, now + Self.doubtPause)
        } else if now - watch.suspectedAt >= Self.doubtPause {
            watch.isCertain = true
        }
        watches[address] = watch
    }

    /// The MAC address of the other machine for each address with a confirmed conflict.
    package var found: [IPAddress: MACAddress] { watches.compactMapValues { $0.isCertain ? $0.suspect : nil } }
}
