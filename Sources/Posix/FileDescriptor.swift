import CLinux
import Glibc

/// An open file descriptor that has a single owner and is closed when the value is destroyed.
public struct FileDescriptor: ~Copyable, Sendable {
    public let raw: Int32

    public init(owning raw: Int32) {
        precondition(raw >= 0, "a descriptor is never negative")
        self.raw = raw
    }

    /// Transfers ownership of the descriptor to the caller without closing it.
    public consuming func take() -> Int32 {
        let raw = self.raw
        discard self
        return raw
    }

    /// Returns a close-on-exec duplicate of `raw` that the caller owns, or -1 on failure.
    public static func duplicate(of raw: Int32) -> Int32 { fcntl(raw, F_DUPFD_CLOEXEC, 0) }

    deinit { _ = Glibc.close(raw) }
}
