import Posix
import Raft

/// A numbered message from the gateway to its guard process, which says what virtual addresses to hold and until when.
/// Each one fits in a datagram and contains everything that has changed.
package struct MessageToVirtualIPGuard: Equatable, Sendable {
    /// The version of the protocol between the gateway and its guard process. Increment it with every change to
    /// commands or reports, because a guard outlives its gateway across an upgrade.
    package static let version: UInt8 = 3

    package var sequence: UInt64
    /// The lease under which the guard process may hold virtual addresses, or nil if it must hold none.
    package var lease: LeaderLease?
    package var isShuttingDown: Bool
    package var share: VirtualIPsToHold
    /// The inbound traffic to block before virtual addresses move to another node.
    package var ingressBlock: IngressBlockLevel
    package var blockedAddresses: [IPAddress]
    /// The configured virtual addresses, or nil if they have not changed since the previous command to the guard
    /// process.
    package var addresses: [IPAddress]?
    /// The nodes that the guard process notifies when it releases the virtual addresses, or nil if they have not
    /// changed since the previous command.
    package var noticePeers: ReleaseNoticeRecipients?
    /// The networks of `addresses`.
    package var networks: [IPAddress: AddressNetwork] = [:]

    package init(
        sequence: UInt64, lease: LeaderLease?, share: VirtualIPsToHold = .all, isShuttingDown: Bool,
        ingressBlock: IngressBlockLevel = .nothing, blockedAddresses: [IPAddress] = [],
        addresses: [IPAddress]? = nil, noticePeers: ReleaseNoticeRecipients? = nil
    ) {
        self.sequence = sequence
        self.lease = lease
        self.isShuttingDown = isShuttingDown
        self.share = share
        self.ingressBlock = ingressBlock
        self.blockedAddresses = blockedAddresses
        self.addresses = addresses
        self.noticePeers = noticePeers
    }

    package enum Limit {
        package static let maxPeers = 64
        package static let maxBytes = VirtualIPGuardChannel.maxDatagramBytes
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(sequence)
        writer.write(UInt8(isShuttingDown ? 1 : 0))
        writer.write(ingressBlock.rawValue)
        writer.write(lease?.term.number ?? 0)
        writer.write(lease?.validUntil.nanoseconds ?? 0)
        writer.write(lease?.claimableFrom.nanoseconds ?? 0)
        writer.write(share)
        writer.write(list: blockedAddresses) { $0.write($1) }
        writer.write(UInt8(addresses == nil ? 0 : 1))
        if let addresses { writer.write(list: addresses) { $0.write($1) } }
        writer.write(UInt8(noticePeers == nil ? 0 : 1))
        if let noticePeers {
            writer.write(noticePeers.node.number)
            writer.write(noticePeers.key.first)
            writer.write(noticePeers.key.second)
            writer.write(list: noticePeers.peers) { writer, peer in
                writer.write(peer.ip)
                writer.write(peer.port)
            }
        }
        if !networks.isEmpty { writer.write(networks) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        sequence = try reader.read()
        isShuttingDown = try reader.read(UInt8.self) == 1
        ingressBlock = try reader.readIngressBlock()
        let lease = LeaderLease(
            term: Term(try reader.read()), validUntil: Instant(nanoseconds: try reader.read()),
            claimableFrom: Instant(nanoseconds: try reader.read()))
        self.lease = lease.term == .zero ? nil : lease
        share = try reader.readShare()
        blockedAddresses = try reader.readAddresses("blocked addresses")
        if try reader.read(UInt8.self) == 1 { addresses = try reader.readAddresses("addresses") }
        if try reader.read(UInt8.self) == 1 {
            let node = NodeID(try reader.read())
            let key = ReleaseNoticeSigningKey(first: try reader.read(), second: try reader.read())
            let peers = try reader.readList("notice peers", limit: Limit.maxPeers) {
                reader throws(BinaryDecodingError) in
                SocketAddress(ip: try reader.readAddress(), port: try reader.read())
            }
            noticePeers = ReleaseNoticeRecipients(node: node, key: key, peers: peers)
        }
        if reader.offset < bytes.count { networks = try reader.readNetworks() }
        try reader.finish()
    }
}

/// The nodes that a guard process notifies when it releases the virtual addresses, with the sender's ID and signing
/// key.
package struct ReleaseNoticeRecipients: Equatable, Sendable {
    /// The ID of the node whose guard process sends the notices that its virtual addresses were released.
    package var node: NodeID
    package var key: ReleaseNoticeSigningKey
    package var peers: [SocketAddress]

    package init(node: NodeID, key: ReleaseNoticeSigningKey, peers: [SocketAddress]) {
        self.node = node
        self.key = key
        self.peers = peers
    }
}

/// A message from the guard process, which manages the virtual addresses, to its gateway. It is sent at startup, after
/// each command and whenever the guard's state changes.
package enum MessageFromVirtualIPGuard: Equatable, Sendable {
    /// The first message of the guard process, with its protocol version (see `MessageToVirtualIPGuard.version`) and
    /// its program version.
    case handshake(protocolVersion: UInt8, version: String)
    case state(State)
    /// The guard process cannot manage virtual addresses on this machine and exits. `hint` tells the operator how to
    /// fix that.
    case refused(message: String, hint: String)
    /// The current virtual address problems, which the guard process sends whenever they change.
    case problems([VirtualIPProblem])

    /// Whether a guard has a lease for `VirtualIPsToHold.alone`. It is sent in place of a missing resignation.
    package enum LocalLeaseState: UInt8, Sendable {
        /// The report has a resignation instead.
        case unreported = 0
        case unused = 0x80
        case inUse = 0x81
        /// The last command was for anycast, with or without a lease.
        case anycast = 0x82
    }

    package struct State: Equatable, Sendable {
        /// The sequence number of the last gateway command that the guard process executed.
        package var sequence: UInt64
        package var fence: VirtualIPFenceKind
        package var held: [IPAddress]
        /// The expiry of the latest lease that the guard process has received, after which it releases the virtual
        /// addresses.
        package var holdsUntil: Instant
        package var pendingRemoval: [IPAddress]
        package var ingressBlock: IngressBlockLevel
        /// The reason why the gateway should give up leadership, or nil if it should not.
        package var resignation: VirtualIPClaimStateMachine.Reason?
        package var localLease = LocalLeaseState.unreported

        package init(
            sequence: UInt64, fence: VirtualIPFenceKind, held: [IPAddress], holdsUntil: Instant,
            pendingRemoval: [IPAddress] = [],
            ingressBlock: IngressBlockLevel = .nothing, resignation: VirtualIPClaimStateMachine.Reason? = nil
        ) {
            self.sequence = sequence
            self.fence = fence
            self.held = held
            self.holdsUntil = holdsUntil
            self.pendingRemoval = pendingRemoval
            self.ingressBlock = ingressBlock
            self.resignation = resignation
        }

        package var isClear: Bool { held.isEmpty && pendingRemoval.isEmpty }
    }

    private static let maxTextBytes = 1000

    /// Encodes the guard process's report for the gateway. The format of the handshake must never change, so that every
    /// version can read it.
    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        switch self {
        case .handshake(let protocolVersion, let version):
            writer.write(UInt8(3))
            writer.write(protocolVersion)
            writer.write(version)
        case .state(let state):
            writer.write(UInt8(1))
            writer.write(state.sequence)
            writer.write(state.fence.rawValue)
            writer.write(list: state.held) { $0.write($1) }
            writer.write(state.holdsUntil.nanoseconds)
            writer.write(list: state.pendingRemoval) { $0.write($1) }
            writer.write(state.ingressBlock.rawValue)
            writer.write(state.resignation?.rawValue ?? state.localLease.rawValue)
        case .refused(let message, let hint):
            writer.write(UInt8(2))
            writer.write(String(decoding: message.utf8.prefix(Self.maxTextBytes), as: UTF8.self))
            writer.write(String(decoding: hint.utf8.prefix(Self.maxTextBytes), as: UTF8.self))
        case .problems(let problems):
            writer.write(UInt8(4))
            writer.write(list: Array(problems.prefix(VirtualIPProblem.Limit.maxCount)))
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        let kind = try reader.read(UInt8.self)
        switch kind {
        case 1:
            let sequence = try reader.read(UInt64.self)
            guard let fence = VirtualIPFenceKind(rawValue: try reader.read()) else {
                throw .invalid(label: "fence", offset: reader.offset)
            }
            let held = try reader.readAddresses("held")
            let holdsUntil = Instant(nanoseconds: try reader.read())
            let pendingRemoval = try reader.readAddresses("stuck")
            let ingressBlock = try reader.readIngressBlock()
            let code = try reader.read(UInt8.self)
            var state = State(
                sequence: sequence, fence: fence, held: held, holdsUntil: holdsUntil, pendingRemoval: pendingRemoval,
                ingressBlock: ingressBlock, resignation: VirtualIPClaimStateMachine.Reason(rawValue: code))
            state.localLease = LocalLeaseState(rawValue: code) ?? .unreported
            self = .state(state)
        case 2:
            // The sender truncates the text at a byte limit, which can split a UTF-8 sequence. The resulting U+FFFD is
            // up to three times as long as the bytes that it replaces.
            let limit = Self.maxTextBytes * 3
            self = .refused(
                message: try reader.readString("message", limit: limit),
                hint: try reader.readString("hint", limit: limit))
        case 3:
            self = .handshake(
                protocolVersion: try reader.read(),
                version: try reader.readString("version", limit: GuardPIDAndVersion.maxVersionBytes))
        case 4:
            self = .problems(
                try reader.readList(of: VirtualIPProblem.self, "problems", limit: VirtualIPProblem.Limit.maxCount))
        default:
            throw .unknownVersion(kind)
        }
        try reader.finish()
    }
}

extension BinaryWriter {
    fileprivate mutating func write(_ networks: [IPAddress: AddressNetwork]) {
        write(list: networks) { writer, entry in
            writer.write(entry.key)
            writer.write(entry.value.interface ?? "")
            writer.write(entry.value.prefixLength ?? UInt8(0))
        }
    }

    fileprivate mutating func write(_ share: VirtualIPsToHold) {
        switch share {
        case .all: write(UInt8(0))
        case .leader(let addresses):
            write(UInt8(1))
            write(list: addresses) { $0.write($1) }
        case .borrowed(let addresses, let bootID):
            write(UInt8(2))
            write(list: addresses) { $0.write($1) }
            write(bootID)
        case .alone(let addresses):
            write(UInt8(3))
            write(list: addresses) { $0.write($1) }
        case .anycast: write(UInt8(4))
        }
    }

    fileprivate mutating func write(_ address: IPAddress) {
        write(address.high)
        write(address.low)
    }
}

extension BinaryReader {
    fileprivate mutating func readNetworks() throws(BinaryDecodingError) -> [IPAddress: AddressNetwork] {
        let entries: [(IPAddress, AddressNetwork)] = try readList("networks", limit: maxVirtualAddresses) {
            reader throws(BinaryDecodingError) in
            let address = try reader.readAddress()
            let name = try reader.readString("interface", limit: 15)
            let length = try reader.read(UInt8.self)
            let network = AddressNetwork(interface: name.isEmpty ? nil : name, prefixLength: length == 0 ? nil : length)
            return (address, network)
        }
        return Dictionary(entries) { first, _ in first }
    }

    fileprivate mutating func readIngressBlock() throws(BinaryDecodingError) -> IngressBlockLevel {
        guard let block = IngressBlockLevel(rawValue: try read()) else {
            throw .invalid(label: "ingress block", offset: offset - 1)
        }
        return block
    }

    fileprivate mutating func readShare() throws(BinaryDecodingError) -> VirtualIPsToHold {
        switch try read(UInt8.self) {
        case 0: return .all
        case 1: return .leader(try readAddresses("leader addresses"))
        case 2: return .borrowed(try readAddresses("borrowed addresses"), bootID: try read())
        case 3: return .alone(try readAddresses("addresses held alone"))
        case 4: return .anycast
        default: throw .invalid(label: "share", offset: offset - 1)
        }
    }

    /// Reads a list of addresses. The limit is twice the configured maximum, because old addresses may still be on the
    /// machine while new ones are configured.
    mutating func readAddresses(_ field: String) throws(BinaryDecodingError) -> [IPAddress] {
        try readList(field, limit: 2 * maxVirtualAddresses) {
            reader throws(BinaryDecodingError) in try reader.readAddress()
        }
    }

    fileprivate mutating func readAddress() throws(BinaryDecodingError) -> IPAddress {
        IPAddress(high: try read(), low: try read())
    }
}
