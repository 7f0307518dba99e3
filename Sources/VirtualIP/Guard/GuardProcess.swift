import CLinux
import Glibc
import Posix
import Raft

/// `gwnode guard`: the process that alone touches the virtual addresses of a gateway, so that the gateway's death,
/// pause or overload can not keep them on the machine. It reads no file, writes none, and lives as long as its gateway.
package enum GuardProcess {
    /// The first argument of the program; the interface is the second.
    package static let command = "guard"

    private static let fifoPriority: Int32 = 20
    private static let nice: Int32 = -20

    /// Serves the gateway at the other end of standard input; returns when that has ended and the addresses are gone.
    package static func run(interface: String, version: String) -> Int32 {
        // Whoever stops the gateway's service signals this process too; it has to outlive the gateway.
        for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGPIPE] { _ = signal(number, SIG_IGN) }
        Log.inheritFormat()
        let channel = GuardChannel(owning: STDIN_FILENO)
        defer { Log.flush() }
        _ = channel.send(GuardReport.introduction(speaks: GuardOrder.version, version: version).encoded())
        do throws(VirtualIPError) {
            let lock = try GuardLock(interface: interface, gateway: clinux_peer_pid(STDIN_FILENO))
            let orphans = try guardAddresses(of: interface, channel)
            // From here on another guard may work on the interface.
            _ = consume lock
            orphans?.wait()
            return 0
        } catch {
            _ = channel.send(GuardReport.refused(what: error.what, cure: error.cure).encoded())
            return 1
        }
    }

    /// Returns when they are gone, and nothing of the guard touches the interface any more.
    private static func guardAddresses(
        of interface: String, _ channel: GuardChannel
    ) throws(VirtualIPError) -> OrphanedConnections? {
        // Before the session, whose threads inherit it.
        takePriority()
        return try GuardSession(interface: interface, channel).serve()
    }

    private static func takePriority() {
        let memory = mlockall(Int32(MCL_CURRENT) | Int32(MCL_FUTURE)) == 0 ? "locked" : "not locked"
        let scheduling =
            clinux_set_fifo(fifoPriority) == 0
            ? "under SCHED_FIFO, priority \(fifoPriority)"
            : clinux_set_thread_nice(nice) == 0 ? "at nice \(nice)" : "at ordinary priority"
        Log.info(
            "guard: pid \(getpid()) runs \(scheduling), memory \(memory)", [.event("guard-started"), .pid(getpid())])
    }
}
