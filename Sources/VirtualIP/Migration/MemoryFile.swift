import CLinux
import Glibc
import Posix

/// A memfd that carries the state of sockets to another process, because their buffers may not fit into a datagram.
enum MemoryFile {
    static func containing(_ bytes: [UInt8]) -> FileDescriptor? {
        let raw = clinux_memfd("gwnode-connections")
        guard raw >= 0 else { return nil }
        let file = FileDescriptor(owning: raw)
        guard retryingOnInterrupt({ write(raw, bytes, bytes.count) }) == bytes.count else { return nil }
        return file
    }

    /// Returns no bytes if the file cannot be read, and no more than the state of that many sockets can take.
    static func contents(of file: borrowing FileDescriptor, forSockets count: Int) -> [UInt8] {
        let size = lseek(file.raw, 0, SEEK_END)
        let capacity = min(max(size, 0), (count + 1) * MigratedTunnel.maxUnreadBytes)
        var bytes = [UInt8](repeating: 0, count: capacity)
        return pread(file.raw, &bytes, capacity, 0) == capacity ? bytes : []
    }
}
