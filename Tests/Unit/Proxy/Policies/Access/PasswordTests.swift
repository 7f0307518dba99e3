import Model
import Posix
import Proxy
import TLS
import Testing

/// Tests password hashes, the cache of verified passwords, and the queue for the slow hash function.
@Suite struct PasswordTests {
    @Test func hashMatchesOnlyItsPassword() throws {
        let hash = try #require(PasswordHash(of: "correct horse"))
        #expect(hash.text.hasPrefix("$y$") && !hash.text.contains("horse"))
        #expect(hash.matches(Array("correct horse".utf8)))
        for wrong in ["", "correct hors", "correct horse ", "correct horse\0", "\0"] {
            #expect(!hash.matches(Array(wrong.utf8)))
        }
        #expect(PasswordHash(of: "correct horse") != hash, "each has a salt of its own")
        #expect(PasswordHash.decoy.text.utf8.count == hash.text.utf8.count)
    }

    @Test func checkWithoutHashAlwaysFails() {
        let check = PendingPasswordCheck(
            digest: SecretDigest(of: "a"), password: Array("hello world".utf8), hash: nil,
            client: IPAddress("10.0.0.1")!)
        #expect(!check.isCorrect)
    }

    private func check(_ password: String, from client: String = "10.0.0.1") -> PendingPasswordCheck {
        PendingPasswordCheck(digest: SecretDigest(of: password), password: [], hash: nil, client: IPAddress(client)!)
    }

    private func request(_ number: UInt64) -> SuspendedRequestHandle {
        SuspendedRequestHandle(worker: 0, request: RequestSlot(0), suspensionID: number)
    }

    @Test func coalescesChecksOfSamePassword() {
        var queue = PasswordVerificationQueue()
        #expect(queue.next == nil)
        #expect(queue.add(check("a"), for: request(1)) && queue.add(check("b"), for: request(2)))
        #expect(queue.add(check("a", from: "10.0.0.2"), for: request(3)) == true)
        #expect(queue.next?.digest == check("a").digest)
        #expect(queue.removeNext() == [request(1), request(3)])
        #expect(queue.removeNext() == [request(2)] && queue.next == nil)
    }

    @Test func expiredCacheEntryCanBeInsertedAgain() {
        let cache = VerifiedPasswordCache()
        defer { cache.deallocate() }
        let digest = SecretDigest(of: "a")
        for round in 0..<6 as Range<UInt64> {
            let now = Instant(nanoseconds: 1 << 40) + .seconds(61 * round)
            #expect(!cache.contains(digest, at: now))
            cache.insert(digest, at: now)
            #expect(cache.contains(digest, at: now), "round \(round)")
        }
    }

    @Test func limitsQueuedChecksPerClient() {
        var queue = PasswordVerificationQueue()
        func add(_ count: Int, from client: (Int) -> String) -> Int {
            (0..<count).count { queue.add(check("\(client($0)) \($0)", from: client($0)), for: request(1)) }
        }
        #expect(add(100) { "2001:db8::\($0)" } == PasswordVerificationQueue.Limit.maxChecksPerClient)
        #expect(
            add(1000) { "10.0.\($0 / 250).\($0 % 250)" } == PasswordVerificationQueue.Limit.maxChecks
                - PasswordVerificationQueue.Limit.maxChecksPerClient)
        #expect(
            queue.add(check("2001:db8::0 0", from: "10.1.0.0"), for: request(2)) == true, "nothing more to compare")
    }
}
