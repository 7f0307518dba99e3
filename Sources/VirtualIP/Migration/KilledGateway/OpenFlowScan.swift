import Posix
import Synchronization

/// Lists the connections to addresses that are about to be removed, using sock_diag on a separate thread. With many
/// connections that takes milliseconds, which must not delay the removal.
final class OpenFlowScan: Sendable {
    private let addresses: Set<IPAddress>
    private let firstScan = Lock<Set<ConnectionRecord.Flow>>([])
    private let thread = Lock<Thread?>(nil)

    /// Starts the scan. Create it while the addresses are still assigned, because the kernel forgets the connections
    /// that it resets.
    init(to addresses: Set<IPAddress>) {
        self.addresses = addresses
        do throws(SystemError) {
            let started = try Thread(name: "census", stackBytes: 256 << 10) { [self] in
                let flows = scan()
                firstScan.withLock { $0 = flows }
            }
            thread.withLock { $0 = started }
        } catch { Log.warning("guard: cannot list closing connections: \(error)") }
    }

    /// Returns the flows of the first scan and of a second one, which finds clients that connected in between. Call it
    /// once, after the addresses have become unreachable.
    func finish() -> Set<ConnectionRecord.Flow> {
        thread.withLock { $0.take() }?.join()
        return firstScan.withLock { $0 }.union(scan())
    }

    private func scan() -> Set<ConnectionRecord.Flow> { Set(SocketDiagnostics.knownFlows(to: addresses)) }
}
