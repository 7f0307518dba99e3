import Posix
import Synchronization

/// Lists the connections to addresses that are about to be removed, using sock_diag on a separate thread. With many
/// connections that takes milliseconds, which must not delay the removal.
final class OpenConnectionScan: Sendable {
    private let addresses: Set<IPAddress>
    private let firstScan = Lock<Set<ConnectionRebuildRecord.Flow>>([])
    private let thread = Lock<Thread?>(nil)

    /// Starts listing the TCP connections to `addresses` on another thread. Call it while the addresses are still
    /// assigned, because the kernel forgets the connections that it resets.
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

    /// Waits for the background scan of TCP connections, scans again for clients that connected since, and returns the
    /// 4-tuples from both. Call it once, after the virtual addresses have become unreachable.
    func finish() -> Set<ConnectionRebuildRecord.Flow> {
        thread.withLock { $0.take() }?.join()
        return firstScan.withLock { $0 }.union(scan())
    }

    private func scan() -> Set<ConnectionRebuildRecord.Flow> { Set(SocketDiagnostics.knownFlows(to: addresses)) }
}
