import CLinux
import Glibc
import Posix

/// A handle for signalling the guard process and waiting for its exit.
enum VirtualIPGuardProcessHandle: Sendable {
    case child(ChildProcess)
    /// A guard process that this node's previous gateway process started before an upgrade, and that is therefore not a
    /// child of this one.
    case adopted(ProcessHandle)

    func signal(_ number: Int32) {
        switch self {
        case .child(let process): process.signal(number)
        case .adopted(let process): process.signal(number)
        }
    }

    /// A new pidfd for the guard process, which the caller must close, or nil if none can be opened.
    var duplicatedPidfd: Int32? {
        let raw: Int32
        switch self {
        case .child(let process): raw = clinux_pidfd_open(process.pid)
        case .adopted(let process): raw = FileDescriptor.duplicate(of: process.raw)
        }
        return raw >= 0 ? raw : nil
    }

    /// Waits for the guard process to exit and describes its exit status. A guard without a gateway has little left to
    /// do, so one that outlasts `timeout` is stopped or hung, and is killed.
    func waitForExit(_ timeout: Nanoseconds) -> String {
        let deadline = Instant.now() + timeout
        switch self {
        case .child(let process):
            while Instant.now() < deadline {
                if let status = process.poll() { return "\(status)" }
                sleep(for: .milliseconds(1))
            }
            process.signal(SIGKILL)
            return "\(process.wait())"
        case .adopted(let process):
            if !process.waitForExit(until: deadline) {
                process.signal(SIGKILL)
                _ = process.waitForExit(until: .distantFuture)
            }
            return "an unknown exit status"
        }
    }
}
