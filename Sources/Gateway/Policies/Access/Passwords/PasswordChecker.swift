import CLinux
import Posix
import Synchronization

/// Compares passwords on a thread of its own: one takes as long as thousands of requests.
final class PasswordChecker: Sendable {
    private enum Event: Sendable {
        case check(PasswordCheck, PausedRequest)
        case stop
    }

    /// Requests that may wait.
    private static let mailboxCapacity = 4096
    /// Guesses of strangers take no time from requests.
    private static let nice: Int32 = 10

    let known = KnownPasswords()
    private let events: Mailbox<Event>
    private let thread = Mutex<Posix.Thread?>(nil)

    init() throws(SystemError) { events = try Mailbox(capacity: Self.mailboxCapacity) }

    deinit { known.deallocate() }

    /// - Parameter tell: called on the thread, once for each request that has asked.
    func start(_ tell: @escaping @Sendable (PausedRequest, CredentialVerdict) -> Void) throws(SystemError) {
        let started = try Posix.Thread(name: "passwords", stackBytes: 512 << 10) { [self] in run(tell) }
        thread.withLock { $0 = started }
    }

    /// False where too many wait already.
    func ask(_ check: PasswordCheck, for request: PausedRequest) -> Bool { events.post(.check(check, request)) }

    /// To be called when nobody asks any more.
    func stop() {
        guard let thread = thread.withLock({ $0.take() }) else { return }
        events.insist(on: .stop)
        thread.join()
    }

    /// The body of the thread.
    private func run(_ tell: (PausedRequest, CredentialVerdict) -> Void) {
        _ = clinux_set_thread_nice(Self.nice)
        var queue = PasswordQueue()
        while true {
            if queue.next == nil { events.wait() }
            if !take(into: &queue, tell) { return }
            guard let check = queue.next else { continue }
            let isRight = check.isRight
            if isRight { known.insert(check.digest, at: .now()) }
            // Who has asked for the same meanwhile need not ask again.
            if !take(into: &queue, tell) { return }
            for request in queue.removeNext() { tell(request, isRight ? .right : .wrong) }
        }
    }

    /// False when this is the end.
    private func take(into queue: inout PasswordQueue, _ tell: (PausedRequest, CredentialVerdict) -> Void) -> Bool {
        let now = Instant.now()
        for event in events.drain() {
            switch event {
            case .stop: return false
            case .check(let check, let request):
                if known.contains(check.digest, at: now) {
                    tell(request, .right)
                } else if !queue.add(check, for: request) {
                    tell(request, .unverifiable)
                }
            }
        }
        return true
    }
}
