import CLinux
import Posix
import Synchronization

/// Verifies passwords on a dedicated thread, because one password hash takes as long as thousands of requests.
final class PasswordChecker: Sendable {
    private enum Event: Sendable {
        case check(PendingPasswordCheck, SuspendedRequestHandle)
        case stop
    }

    /// The maximum number of requests that can be queued for the password thread.
    private static let mailboxCapacity = 4096
    /// The password thread runs at low priority, so that password guessing cannot take CPU time from requests.
    private static let niceValue: Int32 = 10

    let verified = VerifiedPasswordCache()
    private let events: Mailbox<Event>
    private let thread = Lock<Posix.Thread?>(nil)

    init() throws(SystemError) { events = try Mailbox(capacity: Self.mailboxCapacity) }

    deinit { verified.deallocate() }

    /// Starts the thread that verifies passwords.
    ///
    /// - Parameter resume: Called on that thread with the verdict, once for each submitted request.
    func start(_ resume: @escaping @Sendable (SuspendedRequestHandle, CredentialVerdict) -> Void) throws(SystemError) {
        let started = try Posix.Thread(name: "passwords", stackBytes: 512 << 10) { [self] in run(resume) }
        thread.withLock { $0 = started }
    }

    /// Queues a password for verification. Returns false if too many requests are already waiting.
    func submit(_ check: PendingPasswordCheck, for request: SuspendedRequestHandle) -> Bool {
        events.post(.check(check, request))
    }

    /// Stops and joins the password thread. Call this only after the workers have stopped submitting checks.
    func stop() {
        guard let thread = thread.withLock({ $0.take() }) else { return }
        events.post(blocking: .stop)
        thread.join()
    }

    private func run(_ resume: (SuspendedRequestHandle, CredentialVerdict) -> Void) {
        _ = clinux_set_thread_nice(Self.niceValue)
        var queue = PasswordVerificationQueue()
        while true {
            if queue.next == nil { events.wait() }
            if !drainEvents(into: &queue, resume) { return }
            guard let check = queue.next else { continue }
            let isCorrect = check.isCorrect
            if isCorrect { verified.insert(check.digest, at: .now()) }
            // Collect the password checks that arrived while the hash was being computed, so that requests with the
            // same credentials share its result.
            if !drainEvents(into: &queue, resume) { return }
            for request in queue.removeNext() { resume(request, isCorrect ? .valid : .invalid) }
        }
    }

    /// Moves submitted password checks from the thread's mailbox into `queue`. Returns false if the thread has been
    /// told to stop.
    private func drainEvents(
        into queue: inout PasswordVerificationQueue, _ resume: (SuspendedRequestHandle, CredentialVerdict) -> Void
    )
        -> Bool
    {
        let now = Instant.now()
        for event in events.drain() {
            switch event {
            case .stop: return false
            case .check(let check, let request):
                if verified.contains(check.digest, at: now) {
                    resume(request, .valid)
                } else if !queue.add(check, for: request) {
                    resume(request, .unverifiable)
                }
            }
        }
        return true
    }
}
