import Model
import Posix
import Raft
import VirtualIP

/// The state that the old process of an upgrade sends to the new one, so that it can resume where the old one stopped.
package struct UpgradeResumeState: Equatable, Sendable, BinaryCodable {
    package var continuation: RaftResumeState?
    /// Whether the node knew a leader before the upgrade or, if it was the leader itself, had a quorum.
    package var hadQuorum: Bool
    package var hasNoticeSocket: Bool
    package var guardWatch: VirtualIPGuardUpgradeState?

    package init(
        continuation: RaftResumeState?, hadQuorum: Bool, hasNoticeSocket: Bool, guardWatch: VirtualIPGuardUpgradeState?
    ) {
        self.continuation = continuation
        self.hadQuorum = hadQuorum
        self.hasNoticeSocket = hasNoticeSocket
        self.guardWatch = guardWatch
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        continuation = try reader.read(UInt8.self) == 1 ? try RaftResumeState(from: &reader) : nil
        hadQuorum = try reader.read(UInt8.self) == 1
        hasNoticeSocket = try reader.read(UInt8.self) == 1
        guardWatch = try reader.readOptional("guard")
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(UInt8(continuation == nil ? 0 : 1))
        continuation?.write(to: &writer)
        writer.write(UInt8(hadQuorum ? 1 : 0))
        writer.write(UInt8(hasNoticeSocket ? 1 : 0))
        writer.write(optional: guardWatch)
    }
}

extension RaftResumeState {
    private static let maxVoters = 64

    fileprivate init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            term: Term(try reader.read()),
            last: LogPosition(term: Term(try reader.read()), index: LogIndex(try reader.read())),
            commit: LogIndex(try reader.read()), releasedThrough: Term(try reader.read()), leaderState: nil,
            boot: try reader.read(),
            lastHeartbeat: HeartbeatStamp(round: try reader.read(), sentAt: Instant(nanoseconds: try reader.read())),
            borrowed: try reader.readOptional("loan"))
        guard try reader.read(UInt8.self) == 1 else { return }
        leaderState = LeaderResumeState(
            heartbeatRound: try reader.read(), claimableFrom: Instant(nanoseconds: try reader.read()),
            longLeaseSentAt: Instant(nanoseconds: try reader.read()),
            granted: try reader.readList("voters", limit: Self.maxVoters) { reader throws(BinaryDecodingError) in
                NodeID(try reader.read())
            })
    }

    fileprivate func write(to writer: inout BinaryWriter) {
        writer.write(term.number)
        writer.write(last.term.number)
        writer.write(last.index.number)
        writer.write(commit.number)
        writer.write(releasedThrough.number)
        writer.write(boot)
        writer.write(lastHeartbeat.round)
        writer.write(lastHeartbeat.sentAt.nanoseconds)
        writer.write(optional: borrowed)
        writer.write(UInt8(leaderState == nil ? 0 : 1))
        guard let leaderState else { return }
        writer.write(leaderState.heartbeatRound)
        writer.write(leaderState.claimableFrom.nanoseconds)
        writer.write(leaderState.longLeaseSentAt.nanoseconds)
        writer.write(list: leaderState.granted) { $0.write($1.number) }
    }
}

extension LoansFromLeader: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(
            grant: LoanGrantID(term: Term(try reader.read()), round: try reader.read()),
            resources: try reader.readList("rights", limit: GatewayConfiguration.Limit.virtualAddresses) {
                reader throws(BinaryDecodingError) in
                LendableResourceID(high: try reader.read(), low: try reader.read())
            },
            validUntil: Instant(nanoseconds: try reader.read()))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(grant.term.number)
        writer.write(grant.round)
        writer.write(list: resources) { writer, right in
            writer.write(right.high)
            writer.write(right.low)
        }
        writer.write(validUntil.nanoseconds)
    }
}
