import Posix
import State
import Testing

@Suite struct KeyValueStoreTests {
    private let timestamp = WallTime(millisecondsSince1970: 1_000)
    private let lock = KeyValueKey("deploy/lock")!

    private func put(_ key: KeyValueKey, _ value: [UInt8], _ condition: KeyValueChange.Condition = .any)
        -> KeyValueChange
    {
        KeyValueChange(key: key, value: value, condition: condition, at: timestamp)
    }

    private func delete(_ key: KeyValueKey, _ condition: KeyValueChange.Condition = .any) -> KeyValueChange {
        KeyValueChange(key: key, value: nil, condition: condition, at: timestamp)
    }

    @Test func everyChangeHasItsRevision() {
        var keys = KeyValueStore()
        #expect(keys.apply(put(lock, [1])) == .keyChanged(KeyValueRevision(1)))
        #expect(keys.apply(put(KeyValueKey("flag")!, [])) == .keyChanged(KeyValueRevision(2)))
        #expect(keys.apply(put(lock, [1])) == .keyChanged(KeyValueRevision(3)))
        #expect(keys.records[lock] == KeyValueRecord(value: [1], revision: KeyValueRevision(3), at: timestamp))
        #expect(keys.bytes == 11 + 1 + 4)
        #expect(keys.apply(delete(lock)) == .keyChanged(KeyValueRevision(4)))
        #expect(keys.apply(delete(lock)) == .unchanged)
        #expect(keys.revision == KeyValueRevision(4))
        #expect(keys.bytes == 4)
    }

    /// Implements the lock from the documentation: the first client acquires it, and only its holder can release it.
    @Test func conditionsCompareAndSet() {
        var keys = KeyValueStore()
        #expect(keys.apply(delete(lock, .present)) == .refused(.keyConflict(lock, current: nil)))
        #expect(keys.apply(put(lock, [1], .absent)) == .keyChanged(KeyValueRevision(1)))
        let held = keys
        for conflicting in [
            put(lock, [2], .absent), put(lock, [2], .unchangedSince(KeyValueRevision(7))),
            delete(lock, .absent), delete(lock, .unchangedSince(.none)),
        ] {
            #expect(keys.apply(conflicting) == .refused(.keyConflict(lock, current: KeyValueRevision(1))))
            #expect(keys == held)
        }
        #expect(keys.apply(put(lock, [3], .unchangedSince(KeyValueRevision(1)))) == .keyChanged(KeyValueRevision(2)))
        #expect(keys.apply(delete(lock, .unchangedSince(KeyValueRevision(2)))) == .keyChanged(KeyValueRevision(3)))
    }

    @Test func keysAndBytesAreBounded() {
        var keys = KeyValueStore()
        for number in 0..<KeyValueStore.Limit.keys { _ = keys.apply(put(KeyValueKey("k\(number)")!, [])) }
        let full = keys
        let refusal = StateCommandOutcome.refused(.tooMany(what: "keys", limit: KeyValueStore.Limit.keys))
        #expect(keys.apply(put(lock, [1])) == refusal)
        #expect(keys == full)
        #expect(keys.apply(put(KeyValueKey("k7")!, [1])) == .keyChanged(full.revision.next))

        var large = KeyValueStore()
        let value = [UInt8](repeating: 7, count: KeyValueStore.Limit.valueBytes)
        var outcome = StateCommandOutcome.applied
        var count = 0
        while count < KeyValueStore.Limit.keys {
            outcome = large.apply(put(KeyValueKey("k\(count)")!, value))
            if case .refused = outcome { break }
            count += 1
        }
        #expect(outcome == .refused(.tooMany(what: "bytes in all keys and their values", limit: 4 << 20)))
        #expect(large.bytes <= KeyValueStore.Limit.totalBytes)
        #expect(
            large.bytes > KeyValueStore.Limit.totalBytes - KeyValueStore.Limit.valueBytes
                - KeyValueStore.Limit.nameBytes)
        #expect(large.apply(put(KeyValueKey("k0")!, value)) == .keyChanged(large.revision))
    }

    @Test(arguments: ["a", "deploy/lock", "A-Z_0.9", "a..b/.c", String(repeating: "k", count: 128)])
    func acceptsValidNames(text: String) { #expect(KeyValueKey(text)?.text == text) }

    @Test(arguments: [
        "", "/", "/a", "a/", "a//b", ".", "..", "a/../b", "a b", "a?b", "a%2fb", "\u{e9}", "a\n",
        String(repeating: "k", count: 129),
    ])
    func rejectsInvalidNames(text: String) { #expect(KeyValueKey(text) == nil) }

    @Test func listingIsByPrefixAndInOrder() {
        var keys = KeyValueStore()
        for name in ["b/2", "a", "b/1", "c"] { _ = keys.apply(put(KeyValueKey(name)!, [])) }
        #expect(keys.listing(prefix: "b/").entries.map(\.key.text) == ["b/1", "b/2"])
        #expect(keys.listing(prefix: "").entries.count == 4)
        #expect(keys.listing(prefix: "x").entries.isEmpty)
        #expect(keys.listing(prefix: "").revision == KeyValueRevision(4))
    }
}

@Suite struct ReplicatedStateTests {
    private let timestamp = WallTime(millisecondsSince1970: 1_000)

    private var changes: [ReplicatedState.Change] {
        let lock = KeyValueKey("deploy/lock")!
        let conditions: [KeyValueChange.Condition] = [.any, .absent, .present, .unchangedSince(KeyValueRevision(3))]
        return conditions.flatMap { condition in
            [[UInt8](), [1, 2, 3], nil].map { value in
                .key(KeyValueChange(key: lock, value: value, condition: condition, at: timestamp))
            }
        } + [.cluster(.removeHealthReports(of: [], at: timestamp))]
    }

    @Test func changesRoundTrip() throws {
        for change in changes {
            let bytes = change.encoded()
            #expect(try ReplicatedState.Change(decoding: bytes) == change)
            for count in bytes.indices {
                #expect(throws: BinaryDecodingError.truncated(offset: count)) {
                    try ReplicatedState.Change(decoding: Array(bytes.prefix(count)))
                }
            }
            #expect(throws: BinaryDecodingError.trailingBytes(offset: bytes.count)) {
                try ReplicatedState.Change(decoding: bytes + [0])
            }
        }
    }

    @Test func snapshotHoldsBothParts() throws {
        var state = ReplicatedState()
        for change in changes { _ = state.apply(change) }
        let last = KeyValueChange(key: KeyValueKey("flag")!, value: [9], condition: .any, at: timestamp)
        #expect(state.apply(.key(last)) == .keyChanged(state.keys.revision))
        let restored = try ReplicatedState(decoding: state.encoded())
        #expect(restored == state)
        #expect(restored.keys.bytes == 5)
        #expect(throws: BinaryDecodingError.unknownVersion(9)) { try ReplicatedState(decoding: [9]) }
    }
}
