import Glibc
import Posix

/// Runs a system program to completion and captures its output.
package enum Program {
    package struct Outcome: Sendable {
        package var termination: ChildProcess.Termination
        /// Standard output and standard error together.
        package var output: String

        package var succeeded: Bool { termination == .exited(status: 0) }
    }

    /// Returns the path of a program, or nil if it is not installed.
    package static func find(_ name: String) -> String? {
        ["/usr/sbin", "/usr/bin", "/sbin", "/bin"].map { "\($0)/\(name)" }.first { access($0, X_OK) == 0 }
    }

    /// Runs a program that `find` can locate, and waits for it to exit.
    package static func run(
        _ name: String, _ arguments: [String], environment: [String] = []
    ) throws(SystemError) -> Outcome {
        guard let path = find(name) else { throw SystemError("run", name, code: ENOENT) }
        var pipeEnds: [Int32] = [-1, -1]
        guard pipe(&pipeEnds) == 0 else { throw SystemError("pipe") }
        for end in pipeEnds { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        let readEnd = FileDescriptor(owning: pipeEnds[0])
        let writeEnd = FileDescriptor(owning: pipeEnds[1])
        let process = try ChildProcess(path, arguments, output: writeEnd.raw, environment: environment)
        _ = consume writeEnd
        let output = try readAll(readEnd)
        return Outcome(termination: process.wait(), output: output)
    }

    private static func readAll(_ descriptor: borrowing FileDescriptor) throws(SystemError) -> String {
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65536)
        while true {
            let count = retryingOnInterrupt { read(descriptor.raw, &buffer, buffer.count) }
            if count == 0 { return String(decoding: bytes, as: UTF8.self) }
            guard count > 0 else { throw SystemError("read the output") }
            bytes += buffer[..<count]
        }
    }
}
