import Posix

/// Finds out whether another machine answers for an address that this one holds.
///
/// A pure core: neighbours are asked a moment after the claim and then from time to time. One answer may be late, of a
/// former holder; whoever answers twice has the address.
package struct SecondHolders: Sendable {
    package typealias Hardware = [UInt8]

    /// From a claim to the first question.
    package static let firstPause = Nanoseconds.milliseconds(200)
    /// From a first answer to the question that settles it.
    package static let doubtPause = Nanoseconds.milliseconds(500)
    package static let longPause = Nanoseconds.seconds(10)
    /// So many questions without an answer, and the other machine is gone.
    private static let silences = 3

    private struct Watch: Equatable, Sendable {
        var nextQuestion: Instant
        var unanswered = 0
        var suspect: Hardware?
        var suspectedAt = Instant.zero
        var isCertain = false
    }

    private var watches: [IPAddress: Watch] = [:]

    package init() {}

    /// The addresses that this machine holds from now on.
    package mutating func hold(_ addresses: Set<IPAddress>, at now: Instant) {
        watches = watches.filter { addresses.contains($0.key) }
        for address in addresses where watches[address] == nil {
            watches[address] = Watch(nextQuestion: now + Self.firstPause)
        }
    }

    /// When `questions` has something.
    package var nextDeadline: Instant { watches.values.map(\.nextQuestion).min() ?? .distantFuture }

    /// For whose holders the neighbours are to be asked now.
    package mutating func questions(at now: Instant) -> [IPAddress] {
        let due = watches.filter { now >= $0.value.nextQuestion }.keys
        for address in due { Self.ask(&watches[address]!, at: now) }
        return due.sorted { ($0.high, $0.low) < ($1.high, $1.low) }
    }

    private static func ask(_ watch: inout Watch, at now: Instant) {
        watch.unanswered += 1
        if watch.unanswered > silences { (watch.suspect, watch.isCertain) = (nil, false) }
        watch.nextQuestion = now + (watch.suspect == nil || watch.isCertain ? longPause : doubtPause)
    }

    /// Another machine has said that it has `address`.
    package mutating func heard(_ address: IPAddress, from hardware: Hardware, at now: Instant) {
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

    /// Who else has which address.
    package var found: [IPAddress: Hardware] { watches.compactMapValues { $0.isCertain ? $0.suspect : nil } }
}
