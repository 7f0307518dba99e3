import CLinux
import Glibc
import Posix

/// Commits transactions on one nf_tables table through a netfilter netlink socket.
struct NftablesTable: ~Copyable {
    private static let responseTimeout = timeval(tv_sec: 0, tv_usec: 100_000)

    private let descriptor: FileDescriptor
    private let name: String
    private let family: NftablesBatch.Family
    private var sequence: UInt32 = 0

    /// Opens the netlink socket without creating the table. Throws if the kernel has no nf_tables.
    init(_ name: String, _ family: NftablesBatch.Family) throws(SystemError) {
        let raw = Glibc.socket(AF_NETLINK, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), NETLINK_NETFILTER)
        guard raw >= 0 else { throw SystemError("open a netfilter socket") }
        descriptor = FileDescriptor(owning: raw)
        var timeout = Self.responseTimeout
        setsockopt(raw, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        self.name = name
        self.family = family
    }

    /// The netlink socket's descriptor, which is valid for the lifetime of this value.
    var socket: Int32 { descriptor.raw }

    /// Commits the messages that `fill` adds to the batch as one atomic transaction.
    mutating func commit(_ operation: String, _ fill: (inout NftablesBatch) -> Void) throws(SystemError) {
        var batch = NftablesBatch(table: name, family, sequence: sequence)
        fill(&batch)
        let first = batch.firstSequence
        let count = batch.messageCount
        sequence = first &+ UInt32(count)
        let bytes = batch.finished()
        drain()
        let sent = bytes.withUnsafeBytes { bytes in
            retryingOnInterrupt { Glibc.send(descriptor.raw, bytes.baseAddress!, bytes.count, 0) }
        }
        guard sent == bytes.count else { throw SystemError(operation) }
        try expectAcknowledgements(operation, first: first, count: count)
    }

    borrowing func sendUnacknowledged(_ messages: [UInt8]) {
        _ = retryingOnInterrupt { Glibc.send(descriptor.raw, messages, messages.count, 0) }
        drain()
    }

    /// Waits for the kernel to acknowledge each message of a batch. An error for one message aborts the whole batch.
    private borrowing func expectAcknowledgements(_ operation: String, first: UInt32, count: Int) throws(SystemError) {
        var remaining = count
        while remaining > 0 {
            for event in try receive(operation) {
                guard case .acknowledgement(let sequence, let code) = event else { continue }
                // An error for the batch as a whole carries the sequence number of NFNL_MSG_BATCH_BEGIN, so accept that
                // number too.
                guard sequence &- (first &- 1) <= UInt32(count) else { continue }
                if code != 0 {
                    drain()
                    throw SystemError(operation, code: code)
                }
                remaining -= 1
            }
        }
    }

    private borrowing func receive(_ operation: String, flags: Int32 = 0) throws(SystemError) -> [NetlinkEvent] {
        try withUnsafeTemporaryAllocation(byteCount: 32 << 10, alignment: 8) { buffer throws(SystemError) in
            let count = retryingOnInterrupt { recv(descriptor.raw, buffer.baseAddress!, buffer.count, flags) }
            guard count >= 0 else { throw SystemError(operation) }
            return NetlinkEvent.parse(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
        }
    }

    /// Discards leftover netlink responses to an earlier nftables batch that failed or timed out.
    private borrowing func drain() {
        while (try? receive("drain", flags: Int32(MSG_DONTWAIT))) != nil {}
    }
}
