import FoundationEssentials
import Posix
import Synchronization
import Waiting

/// A client that toggles a backend's mode in a loop, through each node's admin API in turn, until it is stopped.
final class WriteProbe: Sendable {
    struct Outcome: Sendable {
        var succeeded = 0
        /// The number of writes that failed to connect, or whose response says that nothing changed and a retry is
        /// safe.
        var retryable = 0
        /// The descriptions of all failures that are not retryable.
        var failures: [String] = []
    }

    private struct State {
        var admins: [SocketAddress]
        var outcome = Outcome()
        var stopping = false
    }

    private struct ProblemBody: Decodable {
        var retryable: Bool?
        var detail: String
    }

    private let state: Lock<State>
    private let thread = Lock<Thread?>(nil)

    /// - Parameter target: The backend's path in the admin API.
    init(_ admins: [SocketAddress], target: String) throws {
        state = Lock(State(admins: admins))
        let thread = try Thread(name: "writes") { [self] in
            var count = 0
            while !state.withLock({ $0.stopping }) {
                let admins = state.withLock { $0.admins }
                write(to: admins[count % admins.count], target, count)
                count += 1
            }
        }
        self.thread.withLock { $0 = thread }
    }

    /// Sends all further writes to these admin addresses.
    func setTargets(_ admins: [SocketAddress]) { state.withLock { $0.admins = admins } }

    func waitForSuccesses(_ count: Int) -> Bool {
        let target = state.withLock { $0.outcome.succeeded } + count
        return eventually { state.withLock { $0.outcome.succeeded } >= target ? true : nil } == true
    }

    func stop() -> Outcome {
        state.withLock { $0.stopping = true }
        thread.withLock { $0 }?.join()
        return state.withLock { $0.outcome }
    }

    private func write(to admin: SocketAddress, _ target: String, _ count: Int) {
        let mode = count.isMultiple(of: 2) ? "draining" : "enabled"
        let record: (inout Outcome) -> Void
        do throws(BlockingClient.RequestError) {
            var client = try BlockingClient(admin, timeoutMilliseconds: 10_000)
            let response = try client.request("PUT", target, body: "{\"mode\": \"\(mode)\"}")
            let problem = try? JSONDecoder().decode(ProblemBody.self, from: Data(response.body.utf8))
            if response.status == 200 {
                record = { $0.succeeded += 1 }
            } else if problem?.retryable == true {
                record = { $0.retryable += 1 }
            } else {
                record = { $0.failures.append("\(admin): status \(response.status): \(problem?.detail ?? "")") }
            }
        } catch {
            switch error {
            case .connect: record = { $0.retryable += 1 }
            case .send, .receive, .malformed: record = { $0.failures.append("\(admin): \(error)") }
            }
        }
        state.withLock { record(&$0.outcome) }
    }
}
