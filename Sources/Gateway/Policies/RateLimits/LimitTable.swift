import Glibc
import Posix

/// What keys have used of their limits, in bounded memory. A key that has everything again needs no place.
///
/// A hash table with open addressing. Once it may not grow any more it forgets the keys that have used the least.
package struct LimitTable: ~Copyable, @unchecked Sendable {
    struct Entry {
        /// 0 where the place is free.
        var key: UInt64
        /// When the key has everything again.
        var fullAt: Instant
        /// Both of the following, as a million keys have to fit into 64 MB.
        private var rest: UInt64 = 0

        private static let underWayBits: UInt64 = 20
        /// Nanoseconds, so that the longest burst fits.
        private static let unit: UInt64 = 512

        init(key: UInt64, fullAt: Instant) {
            self.key = key
            self.fullAt = fullAt
        }

        /// What this node has let through since it told the others.
        var untold: Nanoseconds {
            get { Nanoseconds((rest >> Self.underWayBits) * Self.unit) }
            set {
                let units = min((newValue.count + Self.unit / 2) / Self.unit, .max >> Self.underWayBits)
                rest = units << Self.underWayBits | UInt64(underWay)
            }
        }

        /// Requests that have not ended.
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
    ///   - seed: keeps outsiders from looking for keys that meet in one place.
    ///   - mostPlaces: a power of two; three quarters of them are used.
    package init(seed: UInt64, mostPlaces: Int) {
        self.seed = seed
        self.mostPlaces = mostPlaces
        places = Self.leastPlaces
        entries = Self.allocate(Self.leastPlaces)
    }

    deinit { free(entries) }

    /// Zero bytes are free places, and large zeroed memory stays untouched.
    private static func allocate(_ places: Int) -> UnsafeMutablePointer<Entry> {
        calloc(places, MemoryLayout<Entry>.stride)!.bindMemory(to: Entry.self, capacity: places)
    }

    package var bytes: Int { places * MemoryLayout<Entry>.stride }

    // Places.

    @inline(__always)
    private func home(of key: UInt64) -> Int { Int(truncatingIfNeeded: mix(key ^ seed)) & (places &- 1) }

    /// Where the key is, or would be.
    @inline(__always)
    private func place(of key: UInt64) -> Int {
        var place = home(of: key)
        while entries[place].key != key, entries[place].key != 0 { place = (place &+ 1) & (places &- 1) }
        return place
    }

    /// Nil for a key that has everything.
    @inline(__always)
    func find(_ key: UInt64) -> UnsafeMutablePointer<Entry>? {
        let entry = entries + place(of: key)
        return entry.pointee.key == key ? entry : nil
    }

    /// Nil when there is no place, as all others are needed.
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

    /// Lets go of the keys that have everything again by then, and of which no request is under way.
    private mutating func forget(until moment: Instant) {
        var place = 0
        while place < places {
            let entry = entries[place]
            // Another key may take the place of one that goes.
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

    /// Gives back the memory that a peak has needed. To be called from time to time.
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
