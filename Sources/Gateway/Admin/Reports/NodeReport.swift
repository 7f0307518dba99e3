import Model
import Posix
import Raft
import State
import VirtualIPModel

/// The status that each node sends to its peers several times a second, so that any node can report on the whole
/// cluster.
package struct NodeReport: Equatable, Sendable {
    package var pid: Int32
    package var version: String
    package var role: NodeRole
    package var term: Term
    package var commitIndex: LogIndex
    package var appliedIndex: LogIndex
    package var heldAddresses: [IPAddress]
    package var fence: VirtualIPFenceKind
    package var guardIdentity: GuardPIDAndVersion?
    /// The I/O engine that the node's workers use. Never `auto`.
    package var engine: IOEngineKind
    /// The key with which the node's guard process signs the notices that tell peers that its virtual addresses were
    /// released. Peers use the key to verify those notices.
    package var noticeKey: ReleaseNoticeSigningKey
    /// The number of in-flight requests per backend. Backends with none are omitted.
    package var activeRequests: [BackendKey: Int]
    package var movedConnections: MigratedConnectionCounts
    package var rebuiltConnections: RebuiltConnectionCounts
    /// The backends that this node's outlier detection has ejected.
    package var ejected: [BackendKey]
    /// The queues of the upstreams at which requests are waiting.
    package var queues: [UpstreamQueueStatus]
    /// The serial numbers of the backend self-registrations that were recently renewed at this node, so that the leader
    /// does not expire them.
    package var renewals: [UInt64]
    /// Human-readable problems with the node's certificate and key files.
    package var problems: [String]
    /// The node's latest traffic sample. It is included only in the first status report after it was taken.
    package var sample: NodeTrafficInterval?

    package init(
        pid: Int32, version: String, role: NodeRole, term: Term, commitIndex: LogIndex, appliedIndex: LogIndex,
        heldAddresses: [IPAddress], fence: VirtualIPFenceKind, guardIdentity: GuardPIDAndVersion? = nil,
        engine: IOEngineKind,
        noticeKey: ReleaseNoticeSigningKey,
        activeRequests: [BackendKey: Int], movedConnections: MigratedConnectionCounts = MigratedConnectionCounts(),
        rebuiltConnections: RebuiltConnectionCounts = RebuiltConnectionCounts(), ejected: [BackendKey] = [],
        queues: [UpstreamQueueStatus] = [], renewals: [UInt64] = [], problems: [String] = [],
        sample: NodeTrafficInterval? = nil
    ) {
        self.pid = pid
        self.version = version
        self.role = role
        self.term = term
        self.commitIndex = commitIndex
        self.appliedIndex = appliedIndex
        self.heldAddresses = heldAddresses
        self.fence = fence
        self.guardIdentity = guardIdentity
        self.engine = engine
        self.noticeKey = noticeKey
        self.activeRequests = activeRequests
        self.movedConnections = movedConnections
        self.rebuiltConnections = rebuiltConnections
        self.ejected = ejected
        self.queues = queues
        self.renewals = renewals
        self.problems = problems
        self.sample = sample
    }

    package enum Limit {
        package static let versionBytes = GuardPIDAndVersion.maxVersionBytes
        /// The maximum number of backends whose in-flight requests are reported. Those with the fewest requests are
        /// omitted first.
        package static let backends = 190
        static let backendsWithLongNames: Int = backends / 2
        package static let ejected = 20
        /// The maximum number of upstream queues in a report. The shortest queues are omitted first.
        package static let queues = 8
        /// The maximum number of problems in a report. Each is truncated to `problemBytes`.
        package static let problems = 8
        package static let problemBytes = 400
    }

    private static let formatVersion: UInt8 = 12

    /// Returns the wire format of the report, which is at most 64 KiB.
    package func encoded() -> [UInt8] {
        let full = encoded(busiestBackends: Limit.backends)
        // With long upstream names, the report can exceed the size limit of a peer message. Report only half as many
        // backends in that case.
        return full.count <= PeerFrameBody.maxInfoBytes ? full : encoded(busiestBackends: Limit.backendsWithLongNames)
    }

    private func encoded(busiestBackends: Int) -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.formatVersion)
        writer.write(pid)
        writer.write(version)
        writer.write(role.code)
        writer.write(term.number)
        writer.write(commitIndex.number)
        writer.write(appliedIndex.number)
        writer.write(list: heldAddresses) { writer, address in
            writer.write(address.high)
            writer.write(address.low)
        }
        writer.write(fence.rawValue)
        writer.write(optional: guardIdentity)
        writer.write(engine.code)
        writer.write(noticeKey.first)
        writer.write(noticeKey.second)
        let busiest = activeRequests.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(busiestBackends)
        writer.write(list: busiest) { writer, entry in
            writer.write(reported: entry.key)
            writer.write(UInt32(clamping: entry.value))
        }
        writer.write(movedConnections.away)
        writer.write(movedConnections.here)
        writer.write(movedConnections.lost)
        writer.write(movedConnections.guarded)
        for count in rebuiltConnections.counts { writer.write(count) }
        writer.write(list: ejected.prefix(Limit.ejected)) { writer, key in writer.write(reported: key) }
        let longest = queues.sorted { ($1.waiting, $0.upstream) < ($0.waiting, $1.upstream) }.prefix(Limit.queues)
        writer.write(list: longest) { writer, queue in
            writer.write(queue.upstream.storedUpstreamName)
            writer.write(UInt32(clamping: queue.waiting))
            writer.write(UInt8(queue.isUpstreamFull ? 1 : 0))
        }
        writer.write(list: renewals.prefix(BackendRegistrations.Limit.count)) { writer, serial in writer.write(serial) }
        writer.write(list: problems.prefix(Limit.problems)) { writer, problem in
            writer.write(problem.truncated(toBytes: Limit.problemBytes))
        }
        writer.write(optional: sample)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        let format = try reader.read(UInt8.self)
        guard format == Self.formatVersion else { throw .unknownVersion(format) }
        pid = try reader.read()
        version = try reader.readString("version", limit: Limit.versionBytes)
        let roleOffset = reader.offset
        guard let role = NodeRole(code: try reader.read()) else { throw .invalid(label: "role", offset: roleOffset) }
        self.role = role
        term = Term(try reader.read())
        commitIndex = LogIndex(try reader.read())
        appliedIndex = LogIndex(try reader.read())
        heldAddresses = try reader.readList("held addresses", limit: GatewayConfiguration.Limit.virtualAddresses) {
            reader throws(BinaryDecodingError) in
            IPAddress(high: try reader.read(), low: try reader.read())
        }
        let fenceOffset = reader.offset
        guard let fence = VirtualIPFenceKind(rawValue: try reader.read()) else {
            throw .invalid(label: "fence", offset: fenceOffset)
        }
        self.fence = fence
        guardIdentity = try reader.readOptional("guard")
        let engineOffset = reader.offset
        guard let engine = IOEngineKind(code: try reader.read()) else {
            throw .invalid(label: "engine", offset: engineOffset)
        }
        self.engine = engine
        noticeKey = ReleaseNoticeSigningKey(first: try reader.read(), second: try reader.read())
        let active = try reader.readList("active requests", limit: Limit.backends) {
            reader throws(BinaryDecodingError) -> (BackendKey, Int) in
            (try reader.readReportedBackend(), Int(try reader.read(UInt32.self)))
        }
        activeRequests = Dictionary(active) { first, _ in first }
        movedConnections = MigratedConnectionCounts(
            away: try reader.read(), here: try reader.read(), lost: try reader.read(),
            guarded: try reader.read())
        rebuiltConnections = RebuiltConnectionCounts(
            here: try reader.read(), ended: try reader.read(), gone: try reader.read(), known: try reader.read(),
            refused: try reader.read(), shared: try reader.read())
        ejected = try reader.readList("ejected backends", limit: Limit.ejected) {
            reader throws(BinaryDecodingError) in try reader.readReportedBackend()
        }
        queues = try reader.readList("queues", limit: Limit.queues) { reader throws(BinaryDecodingError) in
            UpstreamQueueStatus(
                upstream: try reader.readString("upstream", limit: GatewayLimits.nameBytes),
                waiting: Int(try reader.read(UInt32.self)), isUpstreamFull: try reader.read(UInt8.self) == 1)
        }
        renewals = try reader.readList("renewals", limit: BackendRegistrations.Limit.count) {
            reader throws(BinaryDecodingError) in try reader.read(UInt64.self)
        }
        problems = try reader.readList("problems", limit: Limit.problems) { reader throws(BinaryDecodingError) in
            try reader.readString("problem", limit: Limit.problemBytes)
        }
        sample = try reader.readOptional("sample")
        try reader.finish()
    }
}

extension BackendKey {
    /// The address under which reports list the backend. Their format is frozen and has only IP addresses, so a Unix
    /// socket appears as a hash of its path with port 0, which no backend has.
    fileprivate var reportedAddress: SocketAddress {
        address.socketAddress ?? SocketAddress(ip: IPAddress(high: .max, low: address.stableHash), port: 0)
    }

    fileprivate var asReported: BackendKey { BackendKey(upstream: upstream, address: reportedAddress) }
}

extension NodeReport {
    package func activeRequests(at backend: BackendKey) -> Int {
        activeRequests[backend] ?? activeRequests[backend.asReported] ?? 0
    }

    package func hasEjected(_ backend: BackendKey) -> Bool {
        ejected.contains { $0.asReported == backend.asReported }
    }
}

extension BinaryWriter {
    fileprivate mutating func write(reported key: BackendKey) {
        write(key.upstream)
        write(key.reportedAddress)
    }
}

extension BinaryReader {
    fileprivate mutating func readReportedBackend() throws(BinaryDecodingError) -> BackendKey {
        let upstream = try readString("upstream", limit: GatewayLimits.nameBytes)
        let ip = IPAddress(high: try read(), low: try read())
        return BackendKey(upstream: upstream, address: SocketAddress(ip: ip, port: try read()))
    }
}

extension NodeRole {
    package init(_ role: RaftRole) {
        switch role {
        case .leader: self = .leader
        case .follower: self = .follower
        case .candidate, .preCandidate: self = .candidate
        }
    }

    fileprivate var code: UInt8 {
        switch self {
        case .leader: 1
        case .follower: 2
        case .candidate: 3
        case .unreachable: 4
        }
    }

    fileprivate init?(code: UInt8) {
        guard let role = Self.allCases.first(where: { $0.code == code }) else { return nil }
        self = role
    }
}

extension IOEngineKind {
    fileprivate var code: UInt8 {
        switch self {
        case .auto: 0
        case .ioUring: 1
        case .epoll: 2
        }
    }

    fileprivate init?(code: UInt8) {
        guard let engine = Self.allCases.first(where: { $0.code == code }) else { return nil }
        self = engine
    }
}
