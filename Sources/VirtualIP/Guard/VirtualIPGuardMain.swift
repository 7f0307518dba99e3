import CLinux
import Glibc
import Posix
import Raft

/// The entry point of `gwnode guard`, the only process that changes a gateway's virtual addresses. It removes them even
/// if the gateway dies, is paused or is overloaded. It keeps no state on disk, and exits after its gateway has.
package enum VirtualIPGuardMain {
    /// The first command-line argument of a guard process. The others describe its `VirtualIPGuardTarget`.
    package static let subcommand = "guard"

    private static let fifoPriority: Int32 = 20
    private static let nice: Int32 = -20

    /// Serves the gateway that is connected to standard input. Returns the exit status once the gateway has exited and
    /// the addresses are removed.
    package static func run(_ target: VirtualIPGuardTarget, version: String) -> Int32 {
        // Ignore signals, because stopping the gateway's service also signals the guard process, which must outlive the
        // gateway to remove its virtual addresses.
        for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGPIPE] { _ = signal(number, SIG_IGN) }
        Log.inheritFormat()
        CrashHandler.installInGuard(version: version)
        let channel = VirtualIPGuardChannel(owning: STDIN_FILENO)
        defer { Log.flush() }
        _ = channel.send(
            MessageFromVirtualIPGuard.handshake(protocolVersion: MessageToVirtualIPGuard.version, version: version)
                .encoded())
        do throws(VirtualIPError) {
            let lock = try VirtualIPGuardLock(interface: target.interface, gateway: clinux_peer_pid(STDIN_FILENO))
            let orphans = try runSession(of: target, channel)
            // Release the lock so that another guard process can manage the interface while this one hands the killed
            // gateway's connections to their new owner.
            _ = consume lock
            orphans?.wait()
            return 0
        } catch {
            _ = channel.send(MessageFromVirtualIPGuard.refused(message: error.message, hint: error.hint).encoded())
            return 1
        }
    }

    /// Runs the guard process's event loop until the gateway has exited and its virtual addresses are removed. Returns
    /// the exporter of any client connections that the gateway left behind.
    private static func runSession(
        of target: VirtualIPGuardTarget, _ channel: VirtualIPGuardChannel
    ) throws(VirtualIPError) -> OrphanConnectionExporter? {
        // Raise the scheduling priority first, so that the threads started afterwards inherit it.
        raisePriority()
        return try VirtualIPGuardEventLoop(target, channel).serve()
    }

    private static func raisePriority() {
        let memory = mlockall(Int32(MCL_CURRENT) | Int32(MCL_FUTURE)) == 0 ? "locked" : "not locked"
        let scheduling =
            clinux_set_fifo(fifoPriority) == 0
            ? "under SCHED_FIFO, priority \(fifoPriority)"
            : clinux_set_thread_nice(nice) == 0 ? "at nice \(nice)" : "at ordinary priority"
        Log.info(
            "guard: pid \(getpid()) runs \(scheduling), memory \(memory)", [.event("guard-started"), .pid(getpid())])
    }
}
