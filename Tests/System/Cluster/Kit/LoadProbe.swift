import Glibc
import Posix
import Synchronization
import Waiting

/// A client that requests one path in a loop, on a new connection each time, until it is stopped.
final class LoadProbe: Sendable {
    struct Outcome: Sendable {
        var succeeded = 0
        var failures: [String] = []
        /// The longest time between two successful responses.
        var longestGap = Nanoseconds.zero
    }

    private struct State {
        var outcome = Outcome()
        var lastSuccess: Instant?
        var stopping = false
    }

    private let state = Lock(State())
    private let thread = Lock<Thread?>(nil)

    init(
        _ address: SocketAddress, path: String = "/", timeoutMilliseconds: Int = 10_000, intervalMilliseconds: Int32 = 0
    ) throws {
        let thread = try Thread(name: "load") { [self] in
            while !state.withLock({ $0.stopping }) {
                do throws(BlockingClient.RequestError) {
                    let response = try BlockingClient.get(address, path, timeoutMilliseconds: timeoutMilliseconds)
                    if response.status == 200 { recordSuccess() } else { recordFailure("status \(response.status)") }
                } catch {
                    recordFailure("\(error)")
                }
                if intervalMilliseconds > 0 { _ = poll(nil, 0, intervalMilliseconds) }
            }
        }
        self.thread.withLock { $0 = thread }
    }

    /// Waits for `count` more successful responses. Returns false on timeout.
    func waitForSuccesses(_ count: Int, within timeout: Nanoseconds = .seconds(20)) -> Bool {
        let target = state.withLock { $0.outcome.succeeded } + count
        return eventually(within: timeout) { state.withLock { $0.outcome.succeeded } >= target ? true : nil } == true
    }

    func stop() -> Outcome {
        state.withLock { $0.stopping = true }
        thread.withLock { $0 }?.join()
        return state.withLock { $0.outcome }
    }

    private func recordSuccess() {
        let now = Instant.now()
        state.withLock { state in
            state.outcome.succeeded += 1
            if let last = state.lastSuccess { state.outcome.longestGap = max(state.outcome.longestGap, now - last) }
            state.lastSuccess = now
        }
    }

    private func recordFailure(_ reason: String) {
        state.withLock { state in
            if state.outcome.failures.count < 1000 { state.outcome.failures.append(reason) }
        }
    }
}
