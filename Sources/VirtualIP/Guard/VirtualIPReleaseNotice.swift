import Posix
import Raft

/// A signed UDP notice in which a node's guard process, which manages its virtual addresses, tells the other nodes that
/// it no longer serves any in `term`.
package struct VirtualIPReleaseNotice: Equatable, Sendable {
    package enum Cause: UInt8, Hashable, Sendable {
        /// The gateway process has exited, so nothing relies on its lease any longer.
        case processGone = 1
        /// The guard process released the virtual addresses because the last lease that it received expired. The
        /// gateway may still be running and may rely on a longer lease.
        case leaseExpired = 2
        /// The gateway process identified by `bootID` has exited, and the virtual addresses that the leader had lent to
        /// it are off the machine. This implies nothing about any leader's lease.
        case borrowerGone = 3
        /// The addresses that the node held without a quorum are off the machine. This implies nothing about any
        /// leader's lease.
        case localLeaseEnded = 4
        /// Nothing was released. A gateway sends this periodically, so that its peers learn whether notices arrive.
        case probe = 5
    }

    package var node: NodeID
    package var term: Term
    package var cause: Cause
    /// The number of the exited gateway's client connections that the node taking over its virtual addresses can fetch
    /// from the sender. It is nonzero whenever there may be any.
    package var connections: UInt32
    /// Identifies the exited gateway process that had borrowed virtual addresses from the leader, or 0 if the notice is
    /// not about borrowed addresses.
    package var bootID: UInt64

    package init(node: NodeID, term: Term, cause: Cause, connections: UInt32 = 0, bootID: UInt64 = 0) {
        self.node = node
        self.term = term
        self.cause = cause
        self.connections = connections
        self.bootID = bootID
    }

    /// Returns nil if the peers must not hear that this node has released `share`. No node waits for an anycast address,
    /// and after a borrower's grant has expired, the leader may have lent the addresses again.
    package init?(node: NodeID, term: Term, cause: Cause, holding share: VirtualIPsToHold) {
        switch share {
        case .all, .leader: self.init(node: node, term: term, cause: cause)
        case .alone: self.init(node: node, term: term, cause: .localLeaseEnded)
        case .borrowed(_, let bootID) where cause == .processGone:
            self.init(node: node, term: term, cause: .borrowerGone, bootID: bootID)
        case .borrowed, .anycast: return nil
        }
    }

    package static let byteCount = 1 + 8 + 8 + 1 + 4 + 8 + 8
    private static let formatVersion: UInt8 = 3

    package func encoded(key: ReleaseNoticeSigningKey) -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.formatVersion)
        writer.write(node.number)
        writer.write(term.number)
        writer.write(cause.rawValue)
        writer.write(connections)
        writer.write(bootID)
        return writer.signed(with: key)
    }

    /// Decodes a notice. Returns nil unless it is well-formed and signed with the key of the node that it names.
    package init?(_ bytes: [UInt8], key: (NodeID) -> ReleaseNoticeSigningKey?) {
        var reader = BinaryReader(bytes)
        do throws(BinaryDecodingError) {
            try reader.expectVersion(Self.formatVersion)
            node = NodeID(try reader.read())
            term = Term(try reader.read())
            guard let cause = Cause(rawValue: try reader.read()) else { return nil }
            self.cause = cause
            connections = try reader.read()
            bootID = try reader.read()
            guard try reader.verifySignature(of: bytes, key: key(node)) else { return nil }
        } catch { return nil }
    }
}

/// Decides when a guard process tells the other nodes that it has released the virtual addresses, and with which cause.
/// Each notice is sent several times, because UDP datagrams can be lost.
package struct VirtualIPReleaseNoticeSchedule: Sendable {
    /// The delays after releasing the virtual addresses at which the notice to the other nodes is sent. It is repeated
    /// because UDP datagrams can be lost.
    package static let offsets: [Nanoseconds] = [
        .zero, .milliseconds(2), .milliseconds(6), .milliseconds(14), .milliseconds(30), .milliseconds(60),
    ]

    private var pending: Pending?
    /// The Raft term that a release notice would name: the one in which this node holds or last held virtual addresses.
    /// Nil once the gateway has withdrawn the lease or exited.
    private var term: Term?
    private var isExpiryReported = false

    private struct Pending: Equatable, Sendable {
        var term: Term
        var cause: VirtualIPReleaseNotice.Cause
        var since: Instant
        var sent = 0
    }

    package init() {}

    package var nextDeadline: Instant { pending.map { $0.since + Self.offsets[$0.sent] } ?? .distantFuture }

    /// Schedules a notice to the other nodes if the virtual addresses were released because the gateway exited or its
    /// lease expired. Call it on each iteration of the guard process's event loop. `lease` is the term of the last
    /// lease that the gateway sent.
    package mutating func update(holdsAddresses: Bool, lease: Term?, isGatewayGone: Bool, now: Instant) {
        if holdsAddresses {
            term = lease
            isExpiryReported = false
        }
        guard !holdsAddresses, let term else { return }
        if isGatewayGone {
            pending = Pending(term: term, cause: .processGone, since: now)
            self.term = nil
        } else if lease == nil {
            // The gateway is surrendering the lease and notifies the other nodes itself, so the guard process sends no
            // release notice.
            self.term = nil
        } else if !isExpiryReported {
            isExpiryReported = true
            pending = Pending(term: term, cause: .leaseExpired, since: now)
        }
    }

    package mutating func takeDue(at now: Instant) -> (term: Term, cause: VirtualIPReleaseNotice.Cause)? {
        guard var pending, now >= nextDeadline else { return nil }
        pending.sent += 1
        self.pending = pending.sent < Self.offsets.count ? pending : nil
        return (pending.term, pending.cause)
    }
}
