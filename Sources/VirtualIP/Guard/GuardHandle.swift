import CLinux
import Glibc
import Posix

/// A guard's process.
enum GuardHandle: Sendable {
    case child(ChildProcess)
    /// Started by a former process of this node.
    case adopted(ProcessHandle)

    func signal(_ number: Int32) {
        switch self {
        case .child(let process): process.signal(number)
        case .adopted(let process): process.signal(number)
        }
    }

    /// Of the kernel's handle on the process; nil when there is none.
    var copiedDescriptor: Int32? {
        let raw: Int32
        switch self {
        case .child(let process): raw = clinux_pidfd_open(process.pid)
        case .adopted(let process): raw = FileDescriptor.copy(of: process.raw)
        }
        return raw >= 0 ? raw : nil
    }

    /// How it ended. A guard that lost its gateway has little left to do; one that does not end within `limit` is stopped
    /// or hangs, and is killed.
    func awaitEnd(_ limit: Nanoseconds) -> String {
        let deadline = Instant.now() + limit
        switch self {
        case .child(let process):
            while Instant.now() < deadline {
                if let end = process.poll() { return "\(end)" }
                _ = poll(nil, 0, 1)
            }
            process.signal(SIGKILL)
            return "\(process.wait())"
        case .adopted(let process):
            if !process.hasEnded(by: deadline) {
                process.signal(SIGKILL)
                _ = process.hasEnded(by: .distantFuture)
            }
            return "an end that only its parent knows"
        }
    }
}
