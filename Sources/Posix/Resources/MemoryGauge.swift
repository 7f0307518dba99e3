import CLinux
import Glibc

/// A number of pages in a file of /proc. The file stays open, so a reading needs no descriptor and no allocation.
package final class MemoryGauge: Sendable {
    /// The resident set size of this process.
    package static func resident() -> MemoryGauge { MemoryGauge("/proc/self/statm", after: " ") }

    /// The part of the resident set that is backed by files, such as the program and its libraries.
    package static func shared() -> MemoryGauge { MemoryGauge("/proc/self/statm", after: " ", occurrence: 2) }

    /// The buffers of all TCP sockets on the machine, including those of other processes and containers.
    package static func machineSockets() -> MemoryGauge { MemoryGauge("/proc/net/sockstat", after: " mem ") }

    /// The most that `machineSockets` may reach. Only the machine's first network namespace has this file.
    static func machineSocketLimit() -> MemoryGauge {
        MemoryGauge("/proc/sys/net/ipv4/tcp_mem", after: "\t", occurrence: 2)
    }

    private let descriptor: Int32
    private let label: StaticString
    private let occurrence: Int

    private init(_ path: String, after label: StaticString, occurrence: Int = 1) {
        descriptor = open(path, O_RDONLY | O_CLOEXEC)
        self.label = label
        self.occurrence = occurrence
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    package var bytes: Int? {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 256) { buffer -> Int? in
            guard let text: UnsafeMutablePointer<CChar> = buffer.baseAddress else { return nil }
            let count: Int = pread(descriptor, text, buffer.count - 1, 0)
            guard count > 0 else { return nil }
            text[count] = 0
            var number: UnsafeMutablePointer<CChar> = text
            for _ in 0..<occurrence {
                guard let match: UnsafeMutablePointer<CChar> = strstr(number, label.utf8Start) else { return nil }
                number = match + label.utf8CodeUnitCount
            }
            return strtol(number, nil, 10) * Int(getpagesize())
        }
    }
}
