import Posix
import Synchronization
import TLS

/// Passwords that were right a moment ago, so that not each request waits for the slow hash.
///
/// Each is kept as a fast hash with a key of this process, together with what the cluster has of the password: another one, or
/// none, counts at once. In plain memory of a `PasswordChecker`, so that requests retain nothing.
package struct KnownPasswords: @unchecked Sendable {
    private struct Place {
        var digest = SecretDigest(SecretDigest.InlineWords())
        /// Until when it is believed.
        var end = Instant.zero
    }

    private struct Group {
        var places = InlineArray<4, Place>(repeating: Place())
    }

    private static let groupCount = 1024
    private static let time = Nanoseconds.seconds(60)

    /// Each under a lock of its own.
    private let groups: UnsafeMutablePointer<Mutex<Group>>
    private let key: SecretDigest

    package init() {
        var words = SecretDigest.InlineWords()
        (words.first, words.second) = (.random(in: 0 ... .max), .random(in: 0 ... .max))
        (words.third, words.fourth) = (.random(in: 0 ... .max), .random(in: 0 ... .max))
        key = SecretDigest(words)
        groups = .allocate(capacity: Self.groupCount)
        for index in 0..<Self.groupCount { (groups + index).initialize(to: Mutex(Group())) }
    }

    package func deallocate() {
        groups.deinitialize(count: Self.groupCount)
        groups.deallocate()
    }

    /// - Parameters:
    ///   - hash: the digest of what the cluster has of the password.
    ///   - buffer: to write in; it has room for both and the key.
    func digest(
        of password: UnsafeRawBufferPointer, for hash: SecretDigest, in buffer: UnsafeMutableRawBufferPointer
    ) -> SecretDigest {
        var output = HeadOutput(buffer)
        withUnsafeBytes(of: key) { output.write($0) }
        withUnsafeBytes(of: hash) { output.write($0) }
        output.write(password)
        return SecretDigest(of: UnsafeRawBufferPointer(rebasing: buffer[..<output.end]))
    }

    private func group(of digest: SecretDigest) -> UnsafeMutablePointer<Mutex<Group>> {
        groups + Int(digest.words.first % UInt64(Self.groupCount))
    }

    package func contains(_ digest: SecretDigest, at now: Instant) -> Bool {
        group(of: digest).pointee.withLock { group in
            // It can also be at a place whose time is over.
            for index in group.places.indices where group.places[index].digest == digest {
                if group.places[index].end > now { return true }
            }
            return false
        }
    }

    /// Takes the place of the one that would be forgotten first.
    package func insert(_ digest: SecretDigest, at now: Instant) {
        group(of: digest).pointee.withLock { group in
            var oldest = 0
            for index in group.places.indices {
                if group.places[index].end < group.places[oldest].end { oldest = index }
            }
            group.places[oldest] = Place(digest: digest, end: now + Self.time)
        }
    }
}
