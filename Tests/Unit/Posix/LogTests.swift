import Glibc
import Posix
import Testing

@Suite struct LogTests {
    /// Standard error is a full pipe that is never read.
    @Test func flushDoesNotHangOnAFullPipe() async {
        await #expect(processExitsWith: .success) {
            // SIGALRM kills the process if the flush hangs.
            alarm(60)
            var ends: [Int32] = [-1, -1]
            guard pipe(&ends) == 0 else { exit(2) }
            _ = fcntl(ends[1], F_SETFL, O_NONBLOCK)
            let bytes = [UInt8](repeating: 0, count: 4096)
            while write(ends[1], bytes, bytes.count) > 0 {}
            _ = fcntl(ends[1], F_SETFL, 0)
            dup2(ends[1], STDERR_FILENO)
            Log.error("log: nobody reads this")
            Log.flush()
            // Skip the exit handlers, because their output would block on the pipe too.
            _exit(0)
        }
    }
}
