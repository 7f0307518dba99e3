import Admin
import Glibc
import HTTP
import Model
import Posix
import Raft
import Synchronization

/// Holds back a node's start until its machine's network is ready. Meanwhile, the admin API says what is missing.
package final class StartupWait {
    enum Reason {
        case address(IPAddress)
        /// `CloneCheck` cannot probe without a carrier, and is skipped without the file.
        case carrier(interface: String, lastMachineFile: String)
    }

    private final class SharedProblem: Sendable {
        let current: Lock<ClusterProblem>

        init(_ problem: ClusterProblem) { current = Lock(problem) }
    }

    private static let pollInterval: Nanoseconds = .milliseconds(100)

    private let node: NodeConfiguration
    private let systemd: SystemdNotifier = SystemdNotifier()
    private var problem: SharedProblem?
    private var server: AdminServer?
    /// Keeps commands from replacing the files of the waiting node, as they could not for a running one.
    private var lock: DirectoryLock?

    package init(_ node: NodeConfiguration) { self.node = node }

    deinit { server?.stop() }

    /// Returns false if a signal has ended the wait.
    func wait(for reason: Reason, stoppedBy signals: borrowing SignalDescriptor, until isOver: () -> Bool)
        throws(StartupError) -> Bool
    {
        if isOver() { return true }
        try report(describe(reason))
        while !isOver() {
            systemd.pingWatchdog()
            Poll.wait(for: signals.raw, until: .now() + Self.pollInterval)
            if [SIGTERM, SIGINT].contains(signals.next()) { return false }
        }
        return true
    }

    /// Releases the data directory, and returns the admin API's listener, in whose queue requests wait for the node.
    func end() -> Int32? {
        lock = nil
        guard let server = server.take() else { return nil }
        let listener: Int32 = FileDescriptor.duplicate(of: server.descriptor)
        server.releaseListener()
        server.stop()
        return listener
    }

    private func report(_ current: ClusterProblem) throws(StartupError) {
        if let problem {
            problem.current.withLock { $0 = current }
        } else {
            do throws(StorageError) { lock = try DirectoryLock(directory: node.dataDirectory) } catch {
                throw StartupError("\(error)")
            }
            let shared: SharedProblem = SharedProblem(current)
            problem = shared
            // The admin API may be on the missing address too.
            do throws(StartupError) {
                server = try AdminListeners.waitingServer(node) { shared.current.withLock { $0 } }
            } catch {
                Log.warning("admin: no status while this node waits: \(error)")
            }
        }
        Log.warning("members: \(current.summary); \(current.effect)")
        systemd.notifyWaiting(current.summary)
    }

    private func describe(_ reason: Reason) -> ClusterProblem {
        let (missing, remedy): (String, String) =
            switch reason {
            case .address(let address):
                ("its address \(address)", "give the machine that address, or \(node.renumberingAdvice)")
            case .carrier(let interface, let file):
                (
                    "a carrier on \(interface), to check that this machine is not a clone",
                    "to skip that, delete \(file) and start the node again"
                )
            }
        return ClusterProblem(
            "\(node.node.name) start", .degraded, summary: "\(node.node.name) is waiting for \(missing)",
            effect: "it neither serves clients nor votes, and knows nothing about the other nodes; \(remedy)",
            command: "ip -brief address", since: .now())
    }
}

extension NodeConfiguration {
    /// The remedy for a machine whose address has changed permanently.
    var renumberingAdvice: String {
        peers.isEmpty ? "run `gwnode join HOST TOKEN --rejoin` on it" : "replace this member"
    }
}
