import Posix
import Raft

/// A guard's signed notice to the other nodes that its node no longer serves any virtual address in `term`.
package struct AddressReleaseNotice: Equatable, Sendable {
    package enum Cause: UInt8, Hashable, Sendable {
        /// The gateway process has exited, so nothing relies on its lease any longer.
        case processGone = 1
        /// The lease expired at the guard. The gateway may still be running and may rely on a longer lease.
        case leaseExpired = 2
        /// The borrower process identified by `bootID` has exited, and its borrowed addresses are off the machine. This
        /// implies nothing about any leader's lease.
        case borrowerGone = 3
    }

    package var node: NodeID
    package var term: Term
    package var cause: Cause
    /// The number of open connections that the next holder can fetch from the sender. It is nonzero whenever there may
    /// be any.
    package var connections: UInt32
    /// The boot ID of the borrower process, or 0 if the notice is not about borrowed addresses.
    package var bootID: UInt64

    package init(node: NodeID, term: Term, cause: Cause, connections: UInt32 = 0, bootID: UInt64 = 0) {
        self.node = node
        self.term = term
        self.cause = cause
        self.connections = connections
        self.bootID = bootID
    }

    package static let byteCount = 1 + 8 + 8 + 1 + 4 + 8 + 8
    private static let formatVersion: UInt8 = 3

    package func encoded(key: NoticeSigningKey) -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.formatVersion)
        writer.write(node.number)
        writer.write(term.number)
        writer.write(cause.rawValue)
        writer.write(connections)
        writer.write(bootID)
        writer.write(SipHash.hash(writer.bytes, key: key))
        return writer.bytes
    }

    /// Decodes a notice. Returns nil unless it is well-formed and signed with the key of the node that it names.
    package init?(_ bytes: [UInt8], key: (NodeID) -> NoticeSigningKey?) {
        var reader = BinaryReader(bytes)
        do throws(BinaryDecodingError) {
            try reader.expectVersion(Self.formatVersion)
            node = NodeID(try reader.read())
            term = Term(try reader.read())
            guard let cause = Cause(rawValue: try reader.read()) else { return nil }
            self.cause = cause
            connections = try reader.read()
            bootID = try reader.read()
            let signature = try reader.read(UInt64.self)
            try reader.finish()
            guard let key = key(node), SipHash.hash(Array(bytes.dropLast(8)), key: key) == signature else { return nil }
        } catch { return nil }
    }
}

/// Decides which release notice a guard sends, and when. Each notice is sent several times, because UDP datagrams can
/// be lost.
package struct ReleaseNoticeSchedule: Sendable {
    /// The delays after a release at which the notice is sent.
    package static let offsets: [Nanoseconds] = [
        .zero, .milliseconds(2), .milliseconds(6), .milliseconds(14), .milliseconds(30), .milliseconds(60),
    ]

    private var pending: Pending?
    /// The term in which this node holds addresses, or last held them without the gateway withdrawing the lease.
    private var term: Term?
    private var isExpiryReported = false

    private struct Pending: Equatable, Sendable {
        var term: Term
        var cause: AddressReleaseNotice.Cause
        var since: Instant
        var sent = 0
    }

    package init() {}

    package var nextDeadline: Instant { pending.map { $0.since + Self.offsets[$0.sent] } ?? .distantFuture }

    /// Updates the schedule after each turn of the guard. `lease` is the term of the last lease that the gateway sent.
    package mutating func update(holdsAddresses: Bool, lease: Term?, isGatewayGone: Bool, now: Instant) {
        if holdsAddresses, lease != term {
            term = lease
            isExpiryReported = false
        }
        guard !holdsAddresses, let term else { return }
        if isGatewayGone {
            pending = Pending(term: term, cause: .processGone, since: now)
            self.term = nil
        } else if lease == nil {
            // The gateway is surrendering the lease and notifies the other nodes itself.
            self.term = nil
        } else if !isExpiryReported {
            isExpiryReported = true
            pending = Pending(term: term, cause: .leaseExpired, since: now)
        }
    }

    package mutating func due(at now: Instant) -> (term: Term, cause: AddressReleaseNotice.Cause)? {
        guard var pending, now >= nextDeadline else { return nil }
        pending.sent += 1
        self.pending = pending.sent < Self.offsets.count ? pending : nil
        return (pending.term, pending.cause)
    }
}
