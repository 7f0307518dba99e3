import CLinux
import Glibc

/// A pidfd for a process that need not be a child of this one. It never refers to another process, even if the PID is
/// reused.
public final class ProcessHandle: Sendable {
    private let descriptor: FileDescriptor

    public init?(pid: pid_t) {
        let raw = clinux_pidfd_open(pid)
        guard raw >= 0 else { return nil }
        descriptor = FileDescriptor(owning: raw)
    }

    public init(owning raw: Int32) { descriptor = FileDescriptor(owning: raw) }

    public var raw: Int32 { descriptor.raw }

    public func signal(_ number: Int32) { _ = clinux_pidfd_signal(descriptor.raw, number) }

    /// Returns whether the process has a pending SIGKILL or its main thread has exited.
    public static func isTerminating(_ pid: pid_t) -> Bool {
        let lines: [Substring] = statusLines(of: pid)
        let pendingSignals = lines.first { $0.hasPrefix("ShdPnd:") }.flatMap { UInt64($0.suffix(16), radix: 16) } ?? 0
        return pendingSignals & 1 << UInt64(SIGKILL - 1) != 0 || lines.contains { $0.hasPrefix("State:\tZ") }
    }

    /// Returns whether the main thread is runnable or in an uninterruptible wait, such as for a lock in the kernel.
    public static func isBusy(_ pid: pid_t) -> Bool {
        statusLines(of: pid).contains { line in line.hasPrefix("State:\tR") || line.hasPrefix("State:\tD") }
    }

    private static func statusLines(of pid: pid_t) -> [Substring] {
        let status: [UInt8] = (try? readFile("/proc/\(pid)/status", limit: 65536)) ?? []
        return String(decoding: status, as: UTF8.self).split(separator: "\n")
    }

    public func waitForExit(until deadline: Instant) -> Bool {
        !Poll.wait(for: descriptor.raw, until: deadline).isEmpty
    }
}
