import CLinux
import Posix
import Synchronization

/// Verifies passwords on a dedicated thread, because one password hash takes as long as thousands of requests.
final class PasswordChecker: Sendable {
    private enum Event: Sendable {
        case check(PasswordCheck, SuspendedRequest)
        case stop
    }

    /// The maximum number of requests that can be queued for the password thread.
    private static let mailboxCapacity = 4096
    /// The password thread runs at low priority, so that password guessing cannot take CPU time from requests.
    private static let nice: Int32 = 10

    let known = VerifiedPasswordCache()
    private let events: Mailbox<Event>
    private let thread = Mutex<Posix.Thread?>(nil)

    init() throws(SystemError) { events = try Mailbox(capacity: Self.mailboxCapacity) }

    deinit { known.deallocate() }

    /// - Parameter resume: Called on the password thread with the verdict, once for each submitted request.
    func start(_ tell: @escaping @Sendable (SuspendedRequest, CredentialVerdict) -> Void) throws(SystemError) {
        let started = try Posix.Thread(name: "passwords", stackBytes: 512 << 10) { [self] in run(tell) }
        thread.withLock { $0 = started }
    }

    /// Queues a password for verification. Returns false if too many requests are already waiting.
    func ask(_ check: PasswordCheck, for request: SuspendedRequest) -> Bool { events.post(.check(check, request)) }

    /// Stops and joins the password thread. Call this only after the workers have stopped submitting checks.
    func stop() {
        guard let thread = thread.withLock({ $0.take() }) else { return }
        events.insist(on: .stop)
        thread.join()
    }

    private func run(_ tell: (SuspendedRequest, CredentialVerdict) -> Void) {
        _ = clinux_set_thread_nice(Self.nice)
        var queue = PasswordQueue()
        while true {
            if queue.next == nil { events.wait() }
            if !take(into: &queue, tell) { return }
            guard let check = queue.next else { continue }
            let isRight = check.isRight
            if isRight { known.insert(check.digest, at: .now()) }
            // Drain the mailbox again, so that requests that presented the same password in the meantime share this
            // result.
            if !take(into: &queue, tell) { return }
            for request in queue.removeNext() { tell(request, isRight ? .right : .wrong) }
        }
    }

    /// Moves submitted checks from the mailbox into `queue`. Returns false if the thread has been told to stop.
    private func take(into queue: inout PasswordQueue, _ tell: (SuspendedRequest, CredentialVerdict) -> Void) -> Bool {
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
