import CLinux
import Glibc

/// Undoes unwanted state that a process inherits from its parent: closed standard descriptors, and blocked or ignored
/// signals.
public enum InheritedProcessCleanup {
    /// The signals that a parent ignores on purpose, as shells do for background jobs and as nohup(1) does.
    private static let deliberatelyIgnored: Set<Int32> = [SIGHUP, SIGINT, SIGQUIT, SIGTSTP, SIGTTIN, SIGTTOU]

    /// Resets standard descriptors and signal handling. Call this before opening or starting anything.
    ///
    /// Closed standard descriptors are opened on /dev/null. Otherwise the next file or socket would get that number and
    /// receive output meant for the terminal or the log. All signals are unblocked, and only the deliberately ignored
    /// ones stay ignored: a process that ignores SIGCHLD never learns the exit status of its children.
    public static func reset() {
        var opened: Int32
        repeat { opened = open("/dev/null", O_RDWR) } while 0...STDERR_FILENO ~= opened
        if opened >= 0 { close(opened) }
        for number in 1...SIGSYS where !deliberatelyIgnored.contains(number) && clinux_is_signal_ignored(number) {
            _ = signal(number, SIG_DFL)
        }
        var emptySet = sigset_t()
        sigemptyset(&emptySet)
        pthread_sigmask(SIG_SETMASK, &emptySet, nil)
    }
}
