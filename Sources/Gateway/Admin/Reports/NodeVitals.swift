import Model
import Posix
import Raft
import State
import TLS
import VirtualIPModel

/// What a node publishes about its own condition and abilities, beside its `NodeReport`. Peers show it in their status,
/// and use it to choose holders and to move connections. The report itself cannot grow, because its readers require
/// the exact format version.
///
/// Each attribute has a tag and a length, so a node skips those that it does not know. New attributes get a new
/// tag, and the meaning of a tag never changes.
package struct NodeVitals: Equatable, Sendable {
    /// The ID of the process that sent this status. Peers disregard the status once the node's reports come from
    /// another process.
    package var pid: Int32
    /// The highest feature level that the sender supports. It is a raw value because it may be higher than any level
    /// that this version knows.
    package var newestLevel: UInt8
    package var problems = ClusterProblemList()
    package var impairments: NodeImpairments = NodeImpairments()
    package var portProbes: ClientPortProbes = ClientPortProbes()
    /// The first virtual address of each network in which the node's router responds.
    package var networksWithRouter: [IPAddress] = []
    package var fileDigests: FileDigests = FileDigests()
    /// False if the node's virtual address provider is `none`. Nil just after a start.
    package var canHoldAddresses: Bool?
    /// The resolution status of the backend DNS names that the node resolves.
    package var dnsReports: [DNSResolutionStatus] = []
    package var routes = RouteTrafficInterval()
    package var traffic = TrafficBreakdown()
    package var tcpConnections: [OpenTCPConnections] = []
    /// The rate limit keys that are close to their limit or have exceeded it.
    package var busyKeys: [BusyRateLimitKeyStats] = []
    /// The ID of the key with which the node decrypts secrets, or 0 if it has none.
    package var encryptionKeyID: UInt64 = 0
    /// The IDs of the node's other encryption keys that the cluster uses or is about to use.
    package var otherEncryptionKeyIDs: [UInt64] = []
    /// The `ReplicatedACMEState.challengeMark` of the challenges that this node serves, or 0 if there are none. The
    /// leader waits for all nodes to report it before it requests validation.
    package var acmeChallengeMark: UInt64 = 0
    /// The secret with which peers authenticate to fetch from the node's cache, or nil if the node does not serve peer
    /// fetches.
    package var cacheSecret: PreSharedKey?
    /// The time since which the node has held virtual addresses without a quorum, or nil if it holds none that way.
    package var holdsAloneSince: WallTime?
    package var isWitness = false
    package var bgpFamilies: BGPFamilies = []
    /// Nil unless the node probes the routed addresses of the others.
    package var failingRoutes: RouteReachability.Report?
    package var stayingUntilClaimed: [IPAddress] = []
    /// Nil unless the node has tried to watch Kubernetes.
    package var canWatchKubernetes: Bool?
    /// Nil unless the node's provider is `routed`.
    package var anycastStanding: AnycastStanding?
    /// Whether the node can continue the TLS connections of another.
    package var adoptsTLS = false
    /// The public key of the node's `SessionKeyring`.
    package var sessionKey: [UInt8]?
    /// Nil for providers without forwarding.
    package var forwarding: ForwardingStatus?
    /// Whether the node is drained, and `forwarding` already counts the connections of all addresses that it gave up.
    package var hasHandedOver = false
    /// The names of the check programs that the node has and can run. Nil just after a start.
    package var checkPrograms: [String]?
    /// The name of the node's timing profile.
    package var timing: String?
    /// The absolute path of the node file.
    package var nodeFile: String?
    /// How far the sender's wall clock is ahead of the receiver's, or nil if a delay could explain the difference.
    package var clockOffsetSeconds: Int?
    /// Nil just after a start.
    package var unreachablePeers: UnreachablePeers?
    /// The newest change that is in effect on the node, or zero while its disk is slow.
    package var promptlyServedChange: LogIndex?
    /// Nil unless the node leads with a long lease.
    package var longLease: LongLeaseStatus?
    /// How long a dead machine's addresses would have no holder. Nil unless the node leads.
    package var takeoverMilliseconds: UInt64?
    package var load: NodeLoad?
    /// The requests in flight at each backend. Empty while a `NodeReport`, which is sent more often, has room for all.
    private(set) var activeRequests: [BackendFingerprint: Int] = [:]
    /// The backends that count as down, but with which the node serves clients.
    package var servingLastResorts: Set<BackendFingerprint> = []
    /// The node's load on each upstream with autoscaling.
    package var upstreamLoads: [String: UpstreamLoad] = [:]
    /// The latest results of the scaling hooks that the node has repeated. The log takes only a decision's first result.
    package var repeatedScalingHooks: [ScalingHookResultCommand] = []
    /// How long ago the node began to stop, or nil if it is not stopping.
    package var stoppingFor: Nanoseconds?
    /// The number of leadership transfers after which this process was still the leader.
    package var failedTransfers: UInt64 = 0
    /// The upstreams of which no backend has passed a check since the node was restarted.
    package var upstreamsUnreachedSinceStart: Set<String> = []
    /// Whether the node is being upgraded in place, so that it may fall silent and still serve clients.
    package var isUpgrading: Bool = false

    package var ownsForwardedConnections: Bool { forwarding?.ownedConnections ?? 0 > 0 }

    package init(pid: Int32, newestLevel: UInt8 = FeatureLevel.newest.rawValue) {
        self.pid = pid
        self.newestLevel = newestLevel
    }

    package mutating func setActiveRequests(_ counts: [BackendKey: Int]) {
        activeRequests = [:]
        guard counts.count > NodeReport.Limit.backendsWithLongNames else { return }
        for (backend, count) in counts { activeRequests[BackendFingerprint(backend)] = count }
    }

    private static let maxAttributeBytes = 64 << 10
    private static let maxPartLength: Int = 100
    /// This keeps the lists of backends within the size of a peer message.
    private static let maxBackends: Int = 20_000
    private static let maxEncryptionKeys = 256
    private static let maxLostRoutes: Int = 256
    package static let maxProbedNetworks: Int = 16
    static let minClockOffsetSeconds = 10

    /// Version 0.4.0 also sends the tags 4, 50, 71, 145, 174 and 177, so they cannot get a new meaning.
    private enum Tag: UInt16 {
        case pid = 1
        case newestLevel = 2
        case problems = 3
        case dnsReports = 5
        case routes = 6
        case busyKeys = 7
        case canHoldAddresses = 8
        case encryptionKeyID = 30
        case acmeChallengeMark = 31
        case cacheSecret = 32
        case holdsAloneSince = 40
        case isWitness = 41
        case otherEncryptionKeyIDs = 70
        case traffic = 115
        case tcpConnections = 123
        case adoptsTLS = 140
        case anycastStanding = 150
        case forwarding = 160
        case hasHandedOver = 161
        case sessionKey = 162
        case checkPrograms = 165
        case timing = 170
        case confirmsChanges = 171
        case wallTime = 172
        case unreachablePeers = 173
        case bgpFamilies = 175
        case lostRoutes = 176
        case canWatchKubernetes = 178
        case promptlyServedChange = 180
        case longLease = 181
        case impairments = 182
        case portProbes = 183
        case networksWithRouter = 184
        case fileDigests = 185
        case activeRequests = 186
        case servingLastResorts = 187
        case upstreamLoads = 188
        case repeatedScalingHooks = 189
        case load = 190
        case neverReachedRoutes = 191
        case stayingUntilClaimed = 192
        case nodeFile = 195
        case stoppingFor = 197
        case failedTransfers = 198
        case takeoverMilliseconds = 199
        case upstreamsUnreachedSinceStart = 205
        case isUpgrading = 206
    }

    package func encoded(at now: Instant = .now(), wallTime: WallTime? = nil) -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(PeerMessageKind.vitals.rawValue)
        func write(_ tag: Tag, _ attribute: (inout BinaryWriter) -> Void) {
            var attributeWriter = BinaryWriter()
            attribute(&attributeWriter)
            writer.write(tag.rawValue)
            writer.write(bytes: attributeWriter.bytes)
        }
        // A reader refuses a long attribute even if it does not know it, so a long list repeats its tag.
        func writeInParts<Element>(_ tag: Tag, _ list: [Element], _ element: (inout BinaryWriter, Element) -> Void) {
            for start in stride(from: 0, to: list.count, by: Self.maxPartLength) {
                write(tag) { $0.write(list: list[start...].prefix(Self.maxPartLength), element) }
            }
        }
        write(.pid) { $0.write(pid) }
        write(.newestLevel) { $0.write(newestLevel) }
        // Without this, version 0.4.0 would not wait for this node to confirm a change.
        write(.confirmsChanges) { $0.write(true) }
        if !impairments.all.isEmpty { write(.impairments) { $0.write(list: impairments.all) } }
        if portProbes != ClientPortProbes() { write(.portProbes, portProbes.write) }
        if !networksWithRouter.isEmpty { write(.networksWithRouter) { $0.write(list: networksWithRouter) } }
        if fileDigests != FileDigests() { write(.fileDigests, fileDigests.write) }
        if let canHoldAddresses { write(.canHoldAddresses) { $0.write(canHoldAddresses) } }
        write(.problems) { $0.write(list: problems.all) }
        if !dnsReports.isEmpty { write(.dnsReports) { $0.write(list: DNSResolutionStatus.reported(from: dnsReports)) } }
        if !routes.routes.isEmpty { write(.routes, routes.write) }
        if traffic != TrafficBreakdown() { write(.traffic, traffic.write) }
        if !tcpConnections.isEmpty { write(.tcpConnections) { $0.write(list: tcpConnections) } }
        if !busyKeys.isEmpty { write(.busyKeys) { $0.write(list: busyKeys) } }
        if encryptionKeyID != 0 { write(.encryptionKeyID) { $0.write(encryptionKeyID) } }
        if !otherEncryptionKeyIDs.isEmpty {
            let ids = otherEncryptionKeyIDs.prefix(Self.maxEncryptionKeys)
            write(.otherEncryptionKeyIDs) { $0.write(list: Array(ids)) { $0.write($1) } }
        }
        if acmeChallengeMark != 0 { write(.acmeChallengeMark) { $0.write(acmeChallengeMark) } }
        if let holdsAloneSince { write(.holdsAloneSince) { $0.write(holdsAloneSince) } }
        if let anycastStanding { write(.anycastStanding) { $0.write(anycastStanding.rawValue) } }
        if isWitness { write(.isWitness) { $0.write(true) } }
        if adoptsTLS { write(.adoptsTLS) { $0.write(true) } }
        if let sessionKey { write(.sessionKey) { $0.write(bytes: sessionKey) } }
        if let forwarding { write(.forwarding) { forwarding.write(to: &$0, at: now) } }
        if hasHandedOver { write(.hasHandedOver) { $0.write(true) } }
        if let checkPrograms { write(.checkPrograms) { $0.write(list: checkPrograms) { $0.write($1) } } }
        if let timing { write(.timing) { $0.write(timing) } }
        if let nodeFile { write(.nodeFile) { $0.write(nodeFile) } }
        if let wallTime { write(.wallTime) { $0.write(wallTime) } }
        if let unreachablePeers { write(.unreachablePeers, unreachablePeers.write) }
        if !bgpFamilies.isEmpty { write(.bgpFamilies) { $0.write(bgpFamilies.rawValue) } }
        if !stayingUntilClaimed.isEmpty { write(.stayingUntilClaimed) { $0.write(list: stayingUntilClaimed) } }
        if let failingRoutes {
            write(.lostRoutes) { $0.write(list: failingRoutes.lost) }
            write(.neverReachedRoutes) { $0.write(list: failingRoutes.neverReached) }
        }
        if let canWatchKubernetes { write(.canWatchKubernetes) { $0.write(canWatchKubernetes) } }
        if let promptlyServedChange { write(.promptlyServedChange) { $0.write(promptlyServedChange.number) } }
        if let load { write(.load, load.write) }
        if let stoppingFor { write(.stoppingFor) { $0.write(stoppingFor.count) } }
        if failedTransfers != 0 { write(.failedTransfers) { $0.write(failedTransfers) } }
        if !upstreamsUnreachedSinceStart.isEmpty {
            let names: ArraySlice<String> = upstreamsUnreachedSinceStart.sorted().prefix(Self.maxPartLength)
            write(.upstreamsUnreachedSinceStart) { $0.write(list: names) { $0.write($1) } }
        }
        if isUpgrading { write(.isUpgrading) { $0.write(true) } }
        if let longLease { write(.longLease, longLease.write) }
        if let takeoverMilliseconds { write(.takeoverMilliseconds) { $0.write(takeoverMilliseconds) } }
        writeInParts(.activeRequests, Array(activeRequests.prefix(Self.maxBackends))) { writer, entry in
            writer.write(entry.key)
            writer.write(UInt32(clamping: entry.value))
        }
        writeInParts(.servingLastResorts, Array(servingLastResorts.prefix(Self.maxBackends))) { $0.write($1) }
        writeInParts(.upstreamLoads, Array(upstreamLoads)) { writer, entry in
            writer.write(entry.key.storedUpstreamName)
            writer.write(entry.value)
        }
        writeInParts(.repeatedScalingHooks, Array(repeatedScalingHooks.suffix(Self.maxPartLength))) { $0.write($1) }
        if let cacheSecret { write(.cacheSecret) { $0.write(bytes: cacheSecret.bytes) } }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8], at now: Instant = .now(), wallTime: WallTime = .now())
        throws(BinaryDecodingError)
    {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(PeerMessageKind.vitals.rawValue)
        self.init(pid: 0, newestLevel: FeatureLevel.released.rawValue)
        while reader.offset < bytes.count {
            let tag = try reader.read(UInt16.self)
            // Decode each tagged attribute from its own bytes. Newer versions may append fields to an attribute, so
            // leftover bytes are not an error.
            var attribute = BinaryReader(try reader.readBytes("attribute \(tag)", limit: Self.maxAttributeBytes))
            switch Tag(rawValue: tag) {
            case .pid: pid = try attribute.read()
            case .newestLevel: newestLevel = try attribute.read()
            case .problems:
                let reported = try attribute.readList(
                    of: ClusterProblem.self, "problems", limit: ClusterProblemList.Limit.problems)
                for problem in reported { problems.record(problem) }
            case .impairments:
                impairments = NodeImpairments(try attribute.readList("conditions", limit: NodeImpairments.maxCount))
            case .portProbes: portProbes = try attribute.read()
            case .networksWithRouter:
                networksWithRouter = try attribute.readList("networks", limit: Self.maxProbedNetworks)
            case .fileDigests: fileDigests = try attribute.read()
            case .canHoldAddresses: canHoldAddresses = try attribute.readBool("can hold addresses")
            case .dnsReports:
                dnsReports = try attribute.readList("names", limit: DNSResolutionStatus.Limit.maxReportedNames)
            case .routes: routes = try RouteTrafficInterval(from: &attribute)
            case .traffic: traffic = try TrafficBreakdown(from: &attribute)
            case .tcpConnections:
                tcpConnections = try attribute.readList("listeners", limit: GatewayConfiguration.Limit.listeners)
            case .busyKeys: busyKeys = try attribute.readList("busy keys", limit: BusyRateLimitKeyStats.Limit.keys)
            case .encryptionKeyID: encryptionKeyID = try attribute.read()
            case .otherEncryptionKeyIDs:
                otherEncryptionKeyIDs = try attribute.readList("keys", limit: Self.maxEncryptionKeys) {
                    reader throws(BinaryDecodingError) in try reader.read(UInt64.self)
                }
            case .acmeChallengeMark: acmeChallengeMark = try attribute.read()
            case .holdsAloneSince: holdsAloneSince = try attribute.read()
            case .anycastStanding: anycastStanding = AnycastStanding(rawValue: try attribute.read()) ?? .withdrawn
            case .isWitness: isWitness = try attribute.readBool("is witness")
            case .adoptsTLS: adoptsTLS = try attribute.readBool("adopts TLS")
            case .sessionKey: sessionKey = try attribute.readBytes("public key", limit: EphemeralKeyPair.publicKeyBytes)
            case .forwarding: forwarding = try ForwardingStatus(from: &attribute, at: now)
            case .hasHandedOver: hasHandedOver = try attribute.readBool("has handed over")
            case .checkPrograms:
                checkPrograms = try attribute.readList("programs", limit: Self.maxAttributeBytes) {
                    reader throws(BinaryDecodingError) in
                    try reader.readString("program", limit: GatewayLimits.nameBytes)
                }
            case .nodeFile: nodeFile = try attribute.readString("node file", limit: Self.maxAttributeBytes)
            case .timing: timing = try attribute.readString("timing", limit: GatewayLimits.nameBytes)
            case .unreachablePeers: unreachablePeers = try UnreachablePeers(from: &attribute)
            case .bgpFamilies: bgpFamilies = BGPFamilies(rawValue: try attribute.read())
            case .lostRoutes:
                failingRoutes = RouteReachability.Report(
                    lost: try attribute.readList("routes", limit: Self.maxLostRoutes))
            case .stayingUntilClaimed:
                stayingUntilClaimed = try attribute.readList("addresses", limit: maxVirtualAddresses)
            case .neverReachedRoutes:
                failingRoutes?.neverReached = try attribute.readList("routes", limit: Self.maxLostRoutes)
            case .canWatchKubernetes: canWatchKubernetes = try attribute.readBool("can watch Kubernetes")
            case .promptlyServedChange: promptlyServedChange = LogIndex(try attribute.read())
            case .load: load = try NodeLoad(from: &attribute)
            case .stoppingFor: stoppingFor = Nanoseconds(try attribute.read(UInt64.self))
            case .failedTransfers: failedTransfers = try attribute.read()
            case .upstreamsUnreachedSinceStart:
                upstreamsUnreachedSinceStart = Set(
                    try attribute.readList("unreached upstreams", limit: Self.maxPartLength) {
                        reader throws(BinaryDecodingError) in
                        try reader.readString("upstream", limit: GatewayLimits.nameBytes)
                    })
            case .isUpgrading: isUpgrading = try attribute.readBool("is upgrading")
            case .longLease: longLease = try LongLeaseStatus(from: &attribute)
            case .takeoverMilliseconds: takeoverMilliseconds = try attribute.read(UInt64.self)
            case .activeRequests:
                let counts = try attribute.readList("active requests", limit: Self.maxPartLength) {
                    reader throws(BinaryDecodingError) -> (BackendFingerprint, Int) in
                    (try reader.read(), Int(try reader.read(UInt32.self)))
                }
                activeRequests.merge(counts) { first, _ in first }
            case .servingLastResorts:
                servingLastResorts.formUnion(
                    try attribute.readList(of: BackendFingerprint.self, "last resorts", limit: Self.maxPartLength))
            case .upstreamLoads:
                let loads = try attribute.readList("loads", limit: Self.maxPartLength) {
                    reader throws(BinaryDecodingError) -> (String, UpstreamLoad) in
                    (try reader.readString("upstream", limit: GatewayLimits.nameBytes), try reader.read())
                }
                upstreamLoads.merge(loads) { first, _ in first }
            case .repeatedScalingHooks:
                repeatedScalingHooks += try attribute.readList(
                    of: ScalingHookResultCommand.self, "hooks", limit: Self.maxPartLength)
            case .wallTime:
                let offset = Int(
                    try WallTime(from: &attribute).millisecondsSince1970 / 1000 - wallTime.millisecondsSince1970 / 1000)
                clockOffsetSeconds = abs(offset) < Self.minClockOffsetSeconds ? nil : offset
            case .cacheSecret:
                cacheSecret = PreSharedKey(bytes: try attribute.readBytes("secret", limit: PreSharedKey.byteCount))
            case .confirmsChanges, nil: break
            }
        }
    }
}

extension NodeVitals {
    package var encryptionKeys: EncryptionKeyPlan.NodeKeys {
        .init(main: encryptionKeyID == 0 ? nil : encryptionKeyID, others: Set(otherEncryptionKeyIDs))
    }

    package func lacksCheckProgram(_ name: String) -> Bool { !isWitness && checkPrograms?.contains(name) == false }

    package var capabilities: NodeCapabilities {
        NodeCapabilities(
            newestLevel: Int(newestLevel), canHoldAddresses: canHoldAddresses,
            isWitness: isWitness)
    }
}
