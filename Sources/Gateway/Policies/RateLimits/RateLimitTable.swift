import Glibc
import Posix

/// The buckets of rate limit keys, in bounded memory. A key whose bucket is full needs no entry.
///
/// This is a hash table with open addressing. At its maximum capacity it evicts the keys that have used the least.
package struct RateLimitTable: ~Copyable, @unchecked Sendable {
    struct Entry {
        /// The rate limit key, or 0 if the slot is empty.
        var key: UInt64
        /// The time at which the key's bucket is full again (GCRA's theoretical arrival time).
        var fullAt: Instant
        /// Packs `unreported` and `inFlight` into one word, because a million keys must fit into 64 MB.
        private var rest: UInt64 = 0

        private static let underWayBits: UInt64 = 20
        /// The unit, in nanoseconds, in which `unreported` is stored. It is coarse enough for the longest burst to fit.
        private static let unit: UInt64 = 512

        init(key: UInt64, fullAt: Instant) {
            self.key = key
            self.fullAt = fullAt
        }

        /// The usage that this node has admitted since its last report to the peers, expressed as refill time.
        var untold: Nanoseconds {
            get { Nanoseconds((rest >> Self.underWayBits) * Self.unit) }
            set {
                let units = min((newValue.count + Self.unit / 2) / Self.unit, .max >> Self.underWayBits)
                rest = units << Self.underWayBits | UInt64(underWay)
            }
        }

        /// The number of requests for this key that are in flight, for concurrency limits.
        var underWay: UInt32 {
            get { UInt32(truncatingIfNeeded: rest & (1 << Self.underWayBits - 1)) }
            set { rest = (rest >> Self.underWayBits) << Self.underWayBits | UInt64(newValue) }
        }
    }

    private static let leastPlaces = 16

    private let seed: UInt64
    private let mostPlaces: Int
    private var entries: UnsafeMutablePointer<Entry>
    private var places: Int
    package private(set) var count = 0

    /// - Parameters:
    ///   - seed: A secret that prevents clients from constructing colliding keys.
    ///   - maxCapacity: The maximum number of slots, a power of two. Up to three quarters of them are used.
    package init(seed: UInt64, mostPlaces: Int) {
        self.seed = seed
        self.mostPlaces = mostPlaces
        places = Self.leastPlaces
        entries = Self.allocate(Self.leastPlaces)
    }

    deinit { free(entries) }

    /// Allocates empty slots with `calloc`: zero bytes are an empty slot, and the pages of a large table stay untouched
    /// until used.
    private static func allocate(_ places: Int) -> UnsafeMutablePointer<Entry> {
        calloc(places, MemoryLayout<Entry>.stride)!.bindMemory(to: Entry.self, capacity: places)
    }

    package var bytes: Int { places * MemoryLayout<Entry>.stride }


    @inline(__always)
    private func home(of key: UInt64) -> Int { Int(truncatingIfNeeded: mix(key ^ seed)) & (places &- 1) }

    /// Returns the slot that holds `key`, or the empty slot where it would be inserted.
    @inline(__always)
    private func place(of key: UInt64) -> Int {
        var place = home(of: key)
        while entries[place].key != key, entries[place].key != 0 { place = (place &+ 1) & (places &- 1) }
        return place
    }

    /// Returns the key's entry, or nil if it has none, which means that its bucket is full.
    @inline(__always)
    func find(_ key: UInt64) -> UnsafeMutablePointer<Entry>? {
        let entry = entries + place(of: key)
        return entry.pointee.key == key ? entry : nil
    }

    /// Returns nil if the table is full and no entry can be evicted.
    @inline(__always)
    mutating func findOrMake(_ key: UInt64, at now: Instant) -> UnsafeMutablePointer<Entry>? {
        if let entry = find(key) { return entry }
        return make(key, at: now)
    }

    private mutating func make(_ key: UInt64, at now: Instant) -> UnsafeMutablePointer<Entry>? {
        if count >= places / 4 * 3 { makeRoom(at: now) }
        if count >= places - 1 { return nil }
        count += 1
        let entry = entries + place(of: key)
        entry.initialize(to: Entry(key: key, fullAt: now))
        return entry
    }

    private mutating func makeRoom(at now: Instant) {
        forget(until: now)
        if count <= places / 2 { return }
        if places < mostPlaces { return resize(to: places * 2) }
        while count > places / 2 {
            let before = count
            forget(until: now + meanRest(at: now))
            if count == before { return }
        }
    }

    private func meanRest(at now: Instant) -> Nanoseconds {
        var sum = 0.0
        for place in 0..<places where entries[place].key != 0 { sum += Double((entries[place].fullAt - now).count) }
        return Nanoseconds(UInt64(sum / Double(count)))
    }

    /// Evicts the keys whose buckets will be full by `deadline` and that have no requests in flight.
    private mutating func forget(until moment: Instant) {
        var place = 0
        while place < places {
            let entry = entries[place]
            // Removal can shift another key into this slot, so check the same slot again.
            if entry.key != 0, entry.fullAt <= moment, entry.underWay == 0 { remove(at: place) } else { place += 1 }
        }
    }

    private mutating func remove(at place: Int) {
        let mask = places - 1
        var (hole, next) = (place, (place + 1) & mask)
        while entries[next].key != 0 {
            let distance = (next - home(of: entries[next].key)) & mask
            if distance >= (next - hole) & mask {
                entries[hole] = entries[next]
                hole = next
            }
            next = (next + 1) & mask
        }
        entries[hole].key = 0
        count -= 1
    }

    private mutating func resize(to wanted: Int) {
        let (former, formerPlaces) = (entries, places)
        entries = Self.allocate(wanted)
        places = wanted
        for index in 0..<formerPlaces where former[index].key != 0 {
            entries[place(of: former[index].key)] = former[index]
        }
        free(former)
    }

    /// Evicts idle keys and shrinks the table after a peak. Call this periodically.
    package mutating func tidy(at now: Instant) {
        forget(until: now)
        var wanted = places
        while wanted > Self.leastPlaces, count < wanted / 8 { wanted /= 2 }
        if wanted < places { resize(to: wanted) }
    }

    func forEach(_ body: (UnsafeMutablePointer<Entry>) -> Void) {
        for place in 0..<places where entries[place].key != 0 { body(entries + place) }
    }
}
