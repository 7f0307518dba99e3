import Posix
import Raft

package struct EthernetAddress: Hashable, Sendable, BinaryCodable {
    package let bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) { bytes = try reader.readRaw(6) }
    package func write(to writer: inout BinaryWriter) { writer.write(raw: bytes) }
}

/// Tells a peer which connections to one virtual address the sender serves, as changes since its last report.
package struct ConnectionReport: Equatable, Sendable {
    package enum Role: UInt8, Sendable {
        case none
        /// The sender holds the address. It lists its connections only while it prepares a move.
        case holder
        /// The sender has lost the address unexpectedly, and waits for the holder's permission to continue.
        case suspended
        /// The listed connections are to be forwarded to the sender.
        case owner
    }

    static let maxChanges = 4096

    package var address: IPAddress
    package var role: Role
    /// Identifies the sender's connections from the claim of the address until the last of them has ended.
    package var tenure: UInt64
    /// Counts the reports to this peer. Zero starts the list afresh.
    package var sequence: UInt32
    package var added: [TCPFlow]
    package var removed: [TCPFlow]
    /// Whether no further change is waiting to be sent.
    package var isComplete: Bool
    package var mac: EthernetAddress
    /// The sender's clock, from which it times the grant in the reply.
    package var sentAt: Instant
}

package struct ConnectionReportReply: Equatable, Sendable {
    package enum Verdict: Equatable, Sendable {
        case stored
        /// The peer has missed a report.
        case resend
        /// The peer holds the address and forwards the connections. The term is zero unless it leads, and
        /// disregards the elections that failed before its own.
        case granted(leaderTerm: Term, applied: LogIndex)
        /// The holder has reset or rebuilt the connections of this tenure.
        case revoked
    }

    package var address: IPAddress
    package var tenure: UInt64
    package var sequence: UInt32
    package var sentAt: Instant
    package var verdict: Verdict
    /// The connections that the peer will not forward, and that must end before a grant.
    package var refused: [TCPFlow]
    package var mac: EthernetAddress
}

package enum ForwardingMessage: Equatable, Sendable {
    /// The sender takes part in forwarding, and does not know yet whether the receiver does.
    case hello
    /// Asks for a test frame for each address, sent to the given interface as a forwarded one would be.
    case probeRequest(nonce: UInt32, targets: [IPAddress: EthernetAddress])
    case probeSent(nonce: UInt32)
    case report(ConnectionReport)
    case reply(ConnectionReportReply)
    /// The holder has restored all connections of a batch, or has refused all.
    case batchReply(UInt64, isAccepted: Bool)
    /// The owner has erased its copies, so the holder's may continue.
    case batchCommitted(UInt64)
    case batchAborted(UInt64)
    /// The holder serves the connections, so their captured packets can be relayed.
    case batchAdopted(UInt64)
    /// An upgrade is about to replace the sender's process, which sends no reports meanwhile.
    case upgrading
}

extension ForwardingMessage: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .hello: writer.write(UInt8(1))
        case .probeRequest(let nonce, let targets):
            writer.write(UInt8(2))
            writer.write(nonce)
            writer.write(list: targets) { writer, target in
                writer.write(target.key)
                writer.write(target.value)
            }
        case .probeSent(let nonce):
            writer.write(UInt8(3))
            writer.write(nonce)
        case .report(let report):
            writer.write(UInt8(4))
            writer.write(report)
        case .reply(let reply):
            writer.write(UInt8(5))
            writer.write(reply)
        case .batchReply(let batch, let isAccepted):
            writer.write(UInt8(6))
            writer.write(batch)
            writer.write(isAccepted)
        case .batchCommitted(let batch):
            writer.write(UInt8(7))
            writer.write(batch)
        case .batchAborted(let batch):
            writer.write(UInt8(8))
            writer.write(batch)
        case .batchAdopted(let batch):
            writer.write(UInt8(9))
            writer.write(batch)
        case .upgrading: writer.write(UInt8(10))
        }
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        switch try reader.read(UInt8.self) {
        case 1: self = .hello
        case 2:
            let nonce = try reader.read(UInt32.self)
            let targets = try reader.readList("probe targets", limit: maxVirtualAddresses) {
                reader throws(BinaryDecodingError) in
                (try reader.read(IPAddress.self), try reader.read(EthernetAddress.self))
            }
            self = .probeRequest(nonce: nonce, targets: Dictionary(targets) { first, _ in first })
        case 3: self = .probeSent(nonce: try reader.read())
        case 4: self = .report(try reader.read())
        case 5: self = .reply(try reader.read())
        case 6: self = .batchReply(try reader.read(), isAccepted: try reader.readBool("acceptance"))
        case 7: self = .batchCommitted(try reader.read())
        case 8: self = .batchAborted(try reader.read())
        case 9: self = .batchAdopted(try reader.read())
        case 10: self = .upgrading
        case _: throw .invalid(label: "forwarding message kind", offset: reader.offset - 1)
        }
    }
}

extension ConnectionReport: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(address)
        writer.write(role.rawValue)
        writer.write(tenure)
        writer.write(sequence)
        writer.write(list: added)
        writer.write(list: removed)
        writer.write(isComplete)
        writer.write(mac)
        writer.write(sentAt.nanoseconds)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        address = try reader.read()
        guard let role = Role(rawValue: try reader.read()) else {
            throw .invalid(label: "role", offset: reader.offset - 1)
        }
        self.role = role
        (tenure, sequence) = (try reader.read(), try reader.read())
        added = try reader.readFlows(to: address)
        removed = try reader.readFlows(to: address)
        isComplete = try reader.readBool("completeness")
        mac = try reader.read()
        sentAt = Instant(nanoseconds: try reader.read())
    }
}

extension ConnectionReportReply: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(address)
        writer.write(tenure)
        writer.write(sequence)
        writer.write(sentAt.nanoseconds)
        switch verdict {
        case .stored: writer.write(UInt8(0))
        case .resend: writer.write(UInt8(1))
        case .granted(let term, let applied):
            writer.write(UInt8(2))
            writer.write(term.number)
            writer.write(applied.number)
        case .revoked: writer.write(UInt8(3))
        }
        writer.write(list: refused)
        writer.write(mac)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        address = try reader.read()
        (tenure, sequence) = (try reader.read(), try reader.read())
        sentAt = Instant(nanoseconds: try reader.read())
        switch try reader.read(UInt8.self) {
        case 0: verdict = .stored
        case 1: verdict = .resend
        case 2: verdict = .granted(leaderTerm: Term(try reader.read()), applied: LogIndex(try reader.read()))
        case 3: verdict = .revoked
        case _: throw .invalid(label: "verdict", offset: reader.offset - 1)
        }
        refused = try reader.readFlows(to: address)
        mac = try reader.read()
    }
}

extension BinaryReader {
    fileprivate mutating func readFlows(to address: IPAddress) throws(BinaryDecodingError) -> [TCPFlow] {
        let flows: [TCPFlow] = try readList("connections", limit: ConnectionReport.maxChanges)
        guard flows.allSatisfy({ $0.local.ip == address }) else {
            throw .invalid(label: "address of a connection", offset: offset)
        }
        return flows
    }
}
