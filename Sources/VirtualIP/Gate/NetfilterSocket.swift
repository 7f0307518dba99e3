import CLinux
import Glibc
import Posix

/// A netlink socket for nf_tables transactions and queries.
struct NetfilterSocket: ~Copyable {
    private static let responseTimeout = timeval(tv_sec: 0, tv_usec: 100_000)
    private static let datagramBytes: Int = 32 << 10

    private let descriptor: SlowClosingSocket
    private var sequence: UInt32 = 0

    /// Throws if the kernel has no netfilter.
    init() throws(SystemError) {
        let opened = socket(AF_NETLINK, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), NETLINK_NETFILTER)
        guard opened >= 0 else { throw SystemError("open a netfilter socket") }
        descriptor = SlowClosingSocket(owning: opened)
        var timeout = Self.responseTimeout
        setsockopt(raw, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        // The kernel queues an acknowledgement for each message, and forwarding many addresses takes hundreds of rules.
        try? Socket.enlarge(raw, .receiving, toHold: 2 << 20)
        try? Socket.enlarge(raw, .sending, toHold: 1 << 20)
    }

    var raw: Int32 { descriptor.raw }

    /// Commits the messages that `fill` adds to the batch as one atomic transaction.
    @discardableResult
    mutating func commit(
        _ operation: String, in name: String, _ family: NftablesBatch.Family, _ fill: (inout NftablesBatch) -> Void
    ) throws(SystemError) -> [NftablesBatch.ElementChange] {
        var batch = NftablesBatch(table: name, family, sequence: sequence)
        fill(&batch)
        let (first, count, changes) = (batch.firstSequence, batch.messageCount, batch.elementChanges)
        sequence = first &+ UInt32(count)
        try send(batch.finished(), operation)
        try expectAcknowledgements(operation, first: first, count: count)
        return changes
    }

    /// Returns the number of objects that match `query`, or nil if the kernel does not say.
    mutating func count(_ query: NftablesBatch.Query, in name: String, _ family: NftablesBatch.Family) -> Int? {
        guard ask(query, in: name, family) else { return nil }
        var found = 0
        while let events = try? receive("read an nftables table") {
            for event in events {
                switch event {
                case .dumpDone, .acknowledgement(_, 0): return found
                case .acknowledgement(_, let code): return code == ENOENT ? 0 : nil
                case .other: found += 1
                case .address, .addressRemoved, .link, .route, .unresolvedNeighbour: break
                }
            }
        }
        return nil
    }

    /// Passes the family and attributes of each listed object to `visit`, until that returns false or an error occurs.
    mutating func dump(
        _ type: nf_tables_msg_types, family: UInt8, _ filter: [NftablesAttribute],
        visit: (UInt8, Slice<UnsafeRawBufferPointer>) -> Bool
    ) {
        sequence &+= 1
        let request: [UInt8] = NftablesBatch.message(type, NLM_F_DUMP, family: family, sequence: sequence, filter)
        guard (try? send(request, "list nftables objects")) != nil else { return }
        withUnsafeTemporaryAllocation(byteCount: Self.datagramBytes, alignment: 8) { [raw] buffer in
            while case let count = retryingOnInterrupt({ recv(raw, buffer.baseAddress!, buffer.count, 0) }), count > 0 {
                for (header, body) in UnsafeRawBufferPointer(rebasing: buffer[..<count]).netlinkMessages {
                    guard Int32(header.nlmsg_type) >= NLMSG_MIN_TYPE, let object = body.read(nfgenmsg.self),
                        visit(object.nfgen_family, body.dropFirst(MemoryLayout<nfgenmsg>.size))
                    else { return }
                }
            }
        }
    }

    /// Returns whether the table is switched off, in which case it has all its rules but sees no packet.
    mutating func isDormant(_ name: String, _ family: NftablesBatch.Family) -> Bool {
        guard ask(.table, in: name, family) else { return false }
        var reply = [UInt8](repeating: 0, count: 1024)
        let count = retryingOnInterrupt { recv(descriptor.raw, &reply, reply.count, 0) }
        return reply.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) -> Bool in
            let message = bytes[..<max(count, 0)]
            guard let header = message.read(nlmsghdr.self), Int32(header.nlmsg_type) != NLMSG_ERROR else {
                return false
            }
            let attributes = message.dropFirst(MemoryLayout<nlmsghdr>.size + MemoryLayout<nfgenmsg>.size)
            let flags: UInt32 = attributes.attribute(NFTA_TABLE_FLAGS.rawValue)?.read(UInt32.self) ?? 0
            return UInt32(bigEndian: flags) & NFT_TABLE_F_DORMANT.rawValue != 0
        }
    }

    /// Returns whether the query was sent.
    private mutating func ask(_ query: NftablesBatch.Query, in name: String, _ family: NftablesBatch.Family) -> Bool {
        let request = NftablesBatch(table: name, family, sequence: sequence).encoding(query)
        sequence &+= 1
        return (try? send(request, "query an nftables table")) != nil
    }

    private borrowing func send(_ bytes: [UInt8], _ operation: String) throws(SystemError) {
        drain()
        let sent = retryingOnInterrupt { Glibc.send(descriptor.raw, bytes, bytes.count, 0) }
        guard sent == bytes.count else { throw SystemError(operation) }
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
        try withUnsafeTemporaryAllocation(byteCount: Self.datagramBytes, alignment: 8) { buffer throws(SystemError) in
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
