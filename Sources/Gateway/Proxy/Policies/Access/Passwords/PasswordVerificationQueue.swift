import Model
import Posix
import TLS

/// A password that a request has presented and that still has to be verified.
package struct PendingPasswordCheck: Sendable {
    /// Identifies the password check: two checks have the same digest if they are for the same consumer and password.
    package var digest: SecretDigest
    package var password: [UInt8]
    /// The consumer's stored password hash, or nil if the consumer is unknown or has no password.
    package var hash: PasswordHash?
    package var client: IPAddress

    package init(digest: SecretDigest, password: [UInt8], hash: PasswordHash?, client: IPAddress) {
        self.digest = digest
        self.password = password
        self.hash = hash
        self.client = client
    }

    /// Whether the presented password is correct. This computes the slow password hash, with a decoy for an unknown
    /// consumer, so that timing does not reveal which names exist.
    package var isCorrect: Bool { (hash ?? .decoy).matches(password) && hash != nil }
}

/// The queue of passwords that are waiting for the slow hash. Requests that present the same credentials share one
/// entry.
package struct PasswordVerificationQueue: Sendable {
    package enum Limit {
        package static let maxChecks = 64
        /// Limits the queued password checks of one client host, so that a password guesser cannot fill the queue.
        package static let maxChecksPerClient = 8
    }

    private var waiting: [(check: PendingPasswordCheck, requests: [SuspendedRequestHandle])] = []

    package init() {}

    package var next: PendingPasswordCheck? { waiting.first?.check }

    /// Queues a password check for `request`, or lets the request wait for an identical check. Returns false if the
    /// queue is full or the client's host has too many checks in it.
    package mutating func add(_ check: PendingPasswordCheck, for request: SuspendedRequestHandle) -> Bool {
        if let index = waiting.firstIndex(where: { $0.check.digest == check.digest }) {
            waiting[index].requests.append(request)
            return true
        }
        let client = check.client.hostPrefix
        guard waiting.count < Limit.maxChecks,
            waiting.count(where: { $0.check.client.hostPrefix == client }) < Limit.maxChecksPerClient
        else { return false }
        waiting.append((check, [request]))
        return true
    }

    /// Removes the oldest password check from the queue and returns the requests that are waiting for its result.
    package mutating func removeNext() -> [SuspendedRequestHandle] { waiting.removeFirst().requests }
}
