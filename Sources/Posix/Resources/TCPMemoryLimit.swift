import Glibc

/// The most memory that the kernel gives to the queues of all TCP sockets together (`net.ipv4.tcp_mem`).
package enum TCPMemoryLimit: Equatable, Sendable {
    case known(bytes: Int)
    /// A container cannot read the setting, so this is the kernel's default for the machine.
    case assumed(bytes: Int)

    /// Returns a function that reads the limit, which an operator may raise at any time.
    package static func reader() -> @Sendable () -> TCPMemoryLimit {
        let gauge: MemoryGauge = .machineSocketLimit()
        let defaultBytes: Int = sysconf(Int32(_SC_PHYS_PAGES)) / 100 * 9 * Int(getpagesize())
        return { gauge.bytes.map { .known(bytes: $0) } ?? .assumed(bytes: defaultBytes) }
    }

    package var bytes: Int {
        switch self {
        case .known(let bytes), .assumed(let bytes): bytes
        }
    }

    /// Returns the memory that counts against the limit. Other programs do not count against an assumed one, because
    /// their operator may have raised the real one for them.
    package func usedBytes(ofMachine machineBytes: Int?, ofProcess processBytes: Int) -> Int {
        switch self {
        case .known: machineBytes ?? processBytes
        case .assumed: processBytes
        }
    }
}
