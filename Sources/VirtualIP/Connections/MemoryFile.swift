import CLinux
import Glibc
import Posix

/// A memfd that carries the state of sockets to another process, because their buffers may not fit into a datagram.
enum MemoryFile {
    /// Erases `bytes`, which may have TLS keys.
    static func containing(_ bytes: consuming [UInt8]) -> FileDescriptor? {
        defer { bytes.erase() }
        let raw = clinux_memfd("gwnode-connections")
        guard raw >= 0 else { return nil }
        let file = FileDescriptor(owning: raw)
        guard
            bytes.withUnsafeBytes({ bytes in retryingOnInterrupt { write(raw, bytes.baseAddress, bytes.count) } })
                == bytes.count
        else { return nil }
        return file
    }

    /// Passes the bytes to `decode`, and then erases them. There are none if the file cannot be read, and no more than
    /// the state of that many sockets can take.
    static func read<Result>(_ file: borrowing FileDescriptor, forSockets count: Int, _ decode: ([UInt8]) -> Result)
        -> Result
    {
        let size = lseek(file.raw, 0, SEEK_END)
        let capacity = min(max(size, 0), (count + 1) * MigratedTunnel.maxUnreadBytes)
        var bytes = [UInt8](repeating: 0, count: capacity)
        defer { bytes.erase() }
        return decode(pread(file.raw, &bytes, capacity, 0) == capacity ? bytes : [])
    }
}
