import CLinux
import Glibc
import Synchronization

/// A process spawned by this one. It is reaped when `poll` or `wait` first finds that it has terminated.
public final class ChildProcess: Sendable {
    public enum Termination: Equatable, Sendable, CustomStringConvertible {
        case exited(status: Int32)
        case killed(signal: Int32)
        /// The child process was reaped by another call of wait(2), so its exit status is lost.
        case unknown

        public var description: String {
            switch self {
            case .exited(let status): "exit status \(status)"
            case .unknown: "unknown exit status"
            case .killed(let signal): "signal \(signal) (\(String(cString: strsignal(signal))))"
            }
        }
    }

    public let pid: pid_t
    private let termination = Lock<Termination?>(nil)

    /// Spawns the program at `path` in a new process group. It inherits this process's environment, overridden by
    /// `environment`, in which a name without `=` removes that variable.
    ///
    /// - Parameter arguments: The arguments without the program name.
    /// - Parameter input: The descriptor for standard input, or nil for /dev/null.
    /// - Parameter output: The descriptor for standard output and error, or nil to inherit both.
    /// - Parameter directory: The working directory, or nil to inherit it.
    public init(
        _ path: String, _ arguments: [String], input: Int32? = nil, output: Int32? = nil, environment: [String] = [],
        directory: String? = nil
    ) throws(SystemError) {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let input {
            posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        } else {
            posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        }
        if let output {
            posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO)
            posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO)
        }
        if let directory { clinux_spawn_chdir(&actions, directory) }
        // The child must not inherit the signals that this process blocks (for signalfd) or ignores: many programs rely
        // on being killed by SIGPIPE.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var emptySet = sigset_t()
        sigemptyset(&emptySet)
        posix_spawnattr_setsigmask(&attributes, &emptySet)
        var fullSet = sigset_t()
        sigfillset(&fullSet)
        posix_spawnattr_setsigdefault(&attributes, &fullSet)
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP))

        let variables =
            environment.filter { $0.contains("=") } + ChildProcess.inheritedEnvironment(without: environment)
        var argumentPointers: [UnsafeMutablePointer<CChar>?] = ([path] + arguments).map { strdup($0) } + [nil]
        var variablePointers: [UnsafeMutablePointer<CChar>?] = variables.map { strdup($0) } + [nil]
        defer { (argumentPointers + variablePointers).forEach { free($0) } }
        var childPID: pid_t = 0
        let code = posix_spawn(&childPID, path, &actions, &attributes, &argumentPointers, &variablePointers)
        guard code == 0 else { throw SystemError("start", path, code: code) }
        pid = childPID
    }

    /// Signals the child. Does nothing once the child has been reaped, so a process that reuses the PID is never hit.
    public func signal(_ number: Int32) {
        termination.withLock { termination in
            if termination == nil { _ = kill(pid, number) }
        }
    }

    /// Signals the child's whole process group. Does nothing once the child has been reaped.
    public func signalGroup(_ number: Int32) {
        termination.withLock { termination in
            if termination == nil { _ = kill(-pid, number) }
        }
    }

    /// Returns how the child terminated, or nil if it is still running.
    public func poll() -> Termination? { reap(options: WNOHANG) }

    public func wait() -> Termination {
        var info = siginfo_t()
        // Wait without reaping (WNOWAIT) and without holding the lock, so that other threads can still signal the
        // child.
        _ = retryingOnInterrupt { waitid(P_PID, id_t(pid), &info, WEXITED | WNOWAIT) }
        return reap(options: 0)!
    }

    private func reap(options: Int32) -> Termination? {
        termination.withLock { termination in
            if let termination { return termination }
            var status: Int32 = 0
            let result = retryingOnInterrupt { waitpid(pid, &status, options) }
            if result == 0 { return nil }
            if result != pid {
                termination = .unknown
            } else if clinux_exited(status) {
                termination = .exited(status: clinux_exit_status(status))
            } else {
                termination = .killed(signal: clinux_term_signal(status))
            }
            return termination
        }
    }

    private static func inheritedEnvironment(without overridden: [String]) -> [String] {
        let names = Set(overridden.map { $0.prefix { $0 != "=" } })
        var variables: [String] = []
        var next = environ
        while let entry = next.pointee {
            let variable = String(cString: entry)
            if !names.contains(variable.prefix { $0 != "=" }) { variables.append(variable) }
            next += 1
        }
        return variables
    }
}
