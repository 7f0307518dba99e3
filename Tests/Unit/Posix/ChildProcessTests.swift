import Glibc
import Posix
import Testing

@Suite struct ChildProcessTests {
    @Test func reportsExitStatusRepeatedly() throws {
        let child = try ChildProcess("/bin/sh", ["-c", "exit 7"])
        #expect(child.wait() == .exited(status: 7))
        #expect(child.poll() == .exited(status: 7))
        child.signal(SIGKILL)
    }

    @Test func reportsTerminationBySignal() throws {
        let child = try ChildProcess("/bin/sleep", ["1000"])
        #expect(child.poll() == nil)
        child.signal(SIGKILL)
        #expect(child.wait() == .killed(signal: SIGKILL))
    }

    @Test func givenEnvironmentOverridesInheritedVariables() throws {
        let child = try ChildProcess(
            "/bin/sh", ["-c", #"test "$HOME" = /nowhere && test -n "$PATH""#], environment: ["HOME=/nowhere"])
        #expect(child.wait() == .exited(status: 0))
    }

    /// The test process ignores SIGPIPE, as every gateway does.
    @Test func childDoesNotInheritIgnoredSignals() throws {
        ignoreSignalsOfFailedWrites()
        let child = try ChildProcess("/bin/sh", ["-c", "kill -PIPE $$; exit 0"])
        #expect(child.wait() == .killed(signal: SIGPIPE))
    }

    @Test func childReapedElsewhereHasUnknownStatus() throws {
        let child = try ChildProcess("/bin/sh", ["-c", "exit 7"])
        #expect(retryingOnInterrupt { waitpid(child.pid, nil, 0) } == child.pid)
        #expect(child.wait() == .unknown && child.poll() == .unknown)
    }

    @Test func missingExecutableThrows() {
        #expect(throws: SystemError.self) { try ChildProcess("/nonexistent", []) }
    }
}
