import Posix

/// A verified JWT and the consumer that it identifies. It lives as long as a worker's cache or a request refers to it.
final class VerifiedToken {
    private let memory = MemoryArena(blockSize: 512)
    let text: UnsafeRawBufferPointer
    let consumer: UnsafePointer<CompiledConsumer>

    init(_ text: UnsafeRawBufferPointer, _ identity: AuthenticatedIdentity) {
        self.text = UnsafeRawBufferPointer(memory.copy(Array(text)))
        consumer = memory.copy(CompiledConsumer(identity, in: memory))
    }
}

/// A worker's set-associative cache of verified JWTs. A token is located by a keyed hash and then compared in full.
struct VerifiedTokenCache: ~Copyable {
    struct Hit {
        var token: Unmanaged<VerifiedToken>
        /// The issuer's epoch at the time when the token was verified.
        var epoch: UInt64
    }

    private struct Entry {
        var hash: UInt64 = 0
        var epoch: UInt64 = 0
        var end = Instant.zero
        var token: Unmanaged<VerifiedToken>?
    }

    private static let count = 4096
    /// The associativity of the cache: the number of entries in which a given token can be stored.
    private static let ways = 4
    private static let mostBytes = 16 << 20
    /// Only this many bytes at the end of a token are hashed, because the signature there is effectively random.
    private static let hashedBytes = 64

    /// The entries of the cache, which are allocated when the first token is inserted.
    private var places = UnsafeMutableBufferPointer<Entry>(start: nil, count: 0)
    private var bytes = 0
    private let key = UInt64.random(in: 0 ... .max)

    deinit {
        for place in places { place.token?.release() }
        places.deallocate()
    }

    @inline(__always)
    private func hash(_ text: UnsafeRawBufferPointer) -> UInt64 {
        StableHash.hash(UnsafeRawBufferPointer(rebasing: text.suffix(Self.hashedBytes)), key: key)
    }

    func find(_ text: UnsafeRawBufferPointer, at now: Instant) -> Hit? {
        if places.isEmpty { return nil }
        let hash = hash(text)
        let first = Int(truncatingIfNeeded: hash) & (Self.count - Self.ways)
        for place in places[first..<first + Self.ways] where place.hash == hash && place.end > now {
            guard let token = place.token, token._withUnsafeGuaranteedRef({ $0.text }).isExactly(text) else { continue }
            return Hit(token: token, epoch: place.epoch)
        }
        return nil
    }

    /// Caches a verified token, evicting the entry of its set that expires first.
    mutating func insert(_ token: Unmanaged<VerifiedToken>, epoch: UInt64, until end: Instant) {
        let text = token._withUnsafeGuaranteedRef { $0.text }
        if places.isEmpty {
            places = .allocate(capacity: Self.count)
            places.initialize(repeating: Entry())
        }
        if bytes + text.count > Self.mostBytes { forgetAll() }
        let hash = hash(text)
        let first = Int(truncatingIfNeeded: hash) & (Self.count - Self.ways)
        var oldest = first
        for index in first..<first + Self.ways where places[index].end < places[oldest].end { oldest = index }
        forget(oldest)
        places[oldest] = Entry(hash: hash, epoch: epoch, end: end, token: token.retain())
        bytes += text.count
    }

    private mutating func forget(_ index: Int) {
        guard let token = places[index].token else { return }
        bytes -= token._withUnsafeGuaranteedRef { $0.text.count }
        token.release()
        places[index] = Entry()
    }

    private mutating func forgetAll() { for index in places.indices { forget(index) } }
}
