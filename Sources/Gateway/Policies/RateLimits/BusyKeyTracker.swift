import Posix
import Synchronization

/// Tracks the rate limit keys with the most requests or refusals on this node. It is thread-safe.
package final class BusyKeyTracker: Sendable {
    private let table = Mutex(BusyKeySketch())

    /// - Parameter subject: The limit's name, a line feed, and a description of the key, such as the client's address.
    func note(_ key: UInt64, requests: Float, refused: Float, _ subject: UnsafeRawBufferPointer) {
        let subject = Subject(bytes: subject)
        table.withLock { $0.note(key, requests: requests, refused: refused, subject.bytes) }
    }

    /// Passes borrowed bytes into the lock's closure. They stay valid while the lock is held.
    private struct Subject: @unchecked Sendable {
        var bytes: UnsafeRawBufferPointer
    }

    /// Returns the busiest keys first, with their counts for roughly the last minute.
    package func report(at now: Instant) -> [BusyRateLimitKey] { table.withLock { $0.report(at: now) } }
}

/// The requests and refusals of one rate limit key in roughly the last minute.
package struct BusyRateLimitKey: Equatable, Sendable {
    package var limit: String
    package var subject: String
    package var requests: UInt32
    package var refused: UInt32
}

/// Finds the busiest rate limit keys in fixed memory with the Space-Saving algorithm (Metwally, Agrawal and El Abbadi,
/// 2005). A new key replaces the lightest entry and inherits its weight, so that busy keys rise to the top.
package struct BusyKeySketch: Sendable {
    private struct Entry {
        var key: UInt64
        var weight: Float
        var requests: Float = 0
        var refused: Float = 0
        var textBytes = 0
    }

    package enum Limit {
        package static let keys = 16
        package static let textBytes = 256
    }

    private static let places = 128
    private static let leastRequests: Float = 48
    /// The time in which the counts decay to about a third.
    private static let memory = Nanoseconds.seconds(60)

    private var entries: [Entry] = []
    private var texts: [UInt8] = []
    private var fadedAt: Instant?

    package init() {}

    /// - Parameter subject: The limit's name, a line feed, and a description of the key, such as the client's address.
    package mutating func note(_ key: UInt64, requests: Float, refused: Float, _ subject: UnsafeRawBufferPointer) {
        if texts.isEmpty {
            texts = [UInt8](repeating: 0, count: Self.places * Limit.textBytes)
            entries.reserveCapacity(Self.places)
        }
        var place = entries.firstIndex { $0.key == key }
        if place == nil {
            var entry = Entry(key: key, weight: 0)
            if entries.count < Self.places {
                place = entries.count
                entries.append(entry)
            } else {
                place = entries.indices.min { entries[$0].weight < entries[$1].weight }
                entry.weight = entries[place!].weight
            }
            entry.textBytes = min(subject.count, Limit.textBytes)
            let start = place! * Limit.textBytes
            for index in 0..<entry.textBytes { texts[start + index] = subject[index] }
            entries[place!] = entry
        }
        guard let place else { return }
        entries[place].weight += requests
        entries[place].requests += requests
        entries[place].refused += refused
    }

    package mutating func report(at now: Instant) -> [BusyRateLimitKey] {
        fade(at: now)
        let busiest = entries.enumerated().sorted {
            ($1.element.refused, $1.element.requests) < ($0.element.refused, $0.element.requests)
        }
        return busiest.prefix(Limit.keys).compactMap { place, entry in
            // Admitted requests are only sampled, so a small count without refusals is noise.
            guard entry.refused >= 0.5 || entry.requests >= Self.leastRequests else { return nil }
            let start = place * Limit.textBytes
            let text = String(decoding: texts[start..<start + entry.textBytes], as: UTF8.self)
            guard let end = text.firstIndex(of: "\n") else { return nil }
            return BusyRateLimitKey(
                limit: String(text[..<end]), subject: String(text[text.index(after: end)...]),
                requests: UInt32(entry.requests.rounded()), refused: UInt32(entry.refused.rounded()))
        }
    }

    /// Decays all counts by the time since the last call, and clears the sketch once they are all negligible.
    private mutating func fade(at now: Instant) {
        let span = fadedAt.map { now - $0 } ?? .zero
        fadedAt = now
        if entries.isEmpty { return }
        let share = Float(max(1 - span.seconds / Self.memory.seconds, 0))
        for place in entries.indices {
            entries[place].weight *= share
            entries[place].requests *= share
            entries[place].refused *= share
        }
        if entries.allSatisfy({ $0.requests < 0.5 }) { entries.removeAll(keepingCapacity: true) }
    }
}
