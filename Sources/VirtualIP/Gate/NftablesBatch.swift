import CLinux
import Posix

/// Builds a batch of nf_tables messages (linux/netfilter/nf_tables.h), which the kernel commits as one atomic
/// transaction.
///
/// All chains and sets of a batch belong to one table.
package struct NftablesBatch {
    package enum Family: Sendable {
        /// The table has an ingress chain, which sees the packets of one interface before the rest of the network stack
        /// does.
        case netdev
        /// The table's chains see the IP packets of all interfaces.
        case inet

        var number: UInt8 {
            switch self {
            case .netdev: UInt8(NFPROTO_NETDEV)
            case .inet: UInt8(NFPROTO_INET)
            }
        }

    }

    /// A named nftables set of IPv4 or IPv6 addresses.
    package enum AddressSet: String, Sendable {
        /// All virtual addresses, whether or not this node holds them.
        case virtual4, virtual6
        /// The addresses that this machine may serve, each until its element expires.
        case alive4, alive6
        /// The nftables sets of virtual addresses for which SYNs are dropped, to hold back new connections during a
        /// move. Each element expires by itself.
        case held4, held6
        /// The nftables sets of virtual addresses whose outgoing RSTs are dropped while their connections are being
        /// restored. Each element expires by itself.
        case muted4, muted6
        /// The virtual addresses for which segments of unknown connections cause no RST. Each element expires by itself.
        case quiet4, quiet6
        /// The virtual addresses whose connections wait for a grant, and must not send. Each element expires by itself.
        case suspended4, suspended6
        /// The addresses of a killed gateway, whose outgoing RSTs pass the closed gate. Each element expires by itself.
        case resetting4, resetting6
        /// The routed addresses that this machine has just withdrawn, and must not send back to the router. Each element
        /// expires by itself.
        case withdrawn4, withdrawn6
        /// The virtual addresses whose connections this machine serves under a grant, each until its element expires.
        case granted4, granted6
        /// The virtual addresses whose packets may be forwarded to their owners. Each element expires by itself.
        case forwarded4, forwarded6
        /// Copies of `virtual6` and `alive6` for the target address of a neighbour solicitation. `nft` 1.0.6 has no
        /// name for that field, and loads a saved rule only if it looks a raw field up in a set of that raw type.
        case virtualTarget6, aliveTarget6

        package static let gateSets: [AddressSet] = [
            .virtual4, .virtual6, .alive4, .alive6, .held4, .held6, .resetting4, .resetting6, .virtualTarget6,
            .aliveTarget6,
        ]
        package static let resetFilterSets: [AddressSet] = [.muted4, .muted6] + forwardingOutputSets
        static let forwardingOutputSets: [AddressSet] = [.quiet4, .quiet6, .suspended4, .suspended6]

        package static func virtual(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .virtual4 : .virtual6 }
        package static func alive(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .alive4 : .alive6 }
        package static func held(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .held4 : .held6 }
        package static func muted(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .muted4 : .muted6 }
        static func quiet(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .quiet4 : .quiet6 }
        static func suspended(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .suspended4 : .suspended6 }
        static func resetting(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .resetting4 : .resetting6 }
        static func granted(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .granted4 : .granted6 }
        static func forwarded(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .forwarded4 : .forwarded6 }
        static func withdrawn(_ address: IPAddress) -> AddressSet { address.isIPv4 ? .withdrawn4 : .withdrawn6 }

        /// Whether the elements stand for a lease, so that only a transaction with a deadline may add them.
        var isLeased: Bool { self == .alive4 || self == .alive6 }

        fileprivate var keyBytes: UInt32 {
            switch self {
            case .virtual4, .alive4, .held4, .muted4, .resetting4, .withdrawn4, .quiet4, .suspended4, .granted4,
                .forwarded4:
                4
            case .virtual6, .alive6, .held6, .muted6, .resetting6, .withdrawn6, .quiet6, .suspended6, .granted6,
                .forwarded6, .virtualTarget6,
                .aliveTarget6:
                16
            }
        }

        fileprivate var hasTimeout: Bool {
            switch self {
            case .virtual4, .virtual6, .virtualTarget6: false
            case .alive4, .alive6, .held4, .held6, .muted4, .muted6, .resetting4, .resetting6, .withdrawn4, .withdrawn6,
                .quiet4, .suspended4, .granted4, .quiet6, .suspended6, .granted6, .forwarded4, .forwarded6,
                .aliveTarget6:
                true
            }
        }

        /// The attributes from which the `nft` tool learns the type of the keys. 7 and 8 are its numbers for ipv4_addr
        /// and ipv6_addr.
        fileprivate var keyType: [NftablesAttribute] {
            switch self {
            case .virtual4, .alive4, .held4, .muted4, .resetting4, .withdrawn4, .quiet4, .suspended4, .granted4,
                .forwarded4:
                [.number(NFTA_SET_KEY_TYPE, 7)]
            case .virtual6, .alive6, .held6, .muted6, .resetting6, .withdrawn6, .quiet6, .suspended6, .granted6,
                .forwarded6:
                [.number(NFTA_SET_KEY_TYPE, 8)]
            case .virtualTarget6, .aliveTarget6: .keyType(ofNetworkHeaderField: NftablesBatch.solicitationTarget)
            }
        }

        /// This set and its copy, which get the same changes.
        var withCopy: [AddressSet] {
            switch self {
            case .virtual6: [self, .virtualTarget6]
            case .alive6: [self, .aliveTarget6]
            case .virtual4, .alive4, .held4, .held6, .muted4, .muted6, .resetting4, .resetting6, .withdrawn4,
                .withdrawn6, .quiet4, .suspended4, .granted4, .quiet6, .suspended6, .granted6, .forwarded4, .forwarded6,
                .virtualTarget6, .aliveTarget6:
                [self]
            }
        }
    }

    struct Element: Hashable {
        var address: IPAddress
        var set: AddressSet
    }

    enum ElementChange {
        case add(Element, timeoutMilliseconds: UInt64?)
        case delete(Element)
        case clear(AddressSet)
    }

    /// A request that reads from the table. It is no transaction, so it neither waits for one nor delays one.
    enum Query {
        case table
        case rules
        case chain(String)
        case set(AddressSet)
        /// Counts as none if one of them is missing.
        case elements([IPAddress], AddressSet)
    }

    private static let ipv4Destination: (offset: UInt32, length: UInt32) = (16, 4)
    private static let ipv6Destination: (offset: UInt32, length: UInt32) = (24, 16)
    private static let solicitationTarget: (offset: UInt32, length: UInt32) = (48, 16)

    /// The netfilter hook priority, which is low enough to run before the operator's own filter chains.
    static let priority: Int32 = -500
    /// The mark of the packets that pass a closed gate: those of an owner under a grant, and the guard's resets.
    static let passMark: UInt32 = 0x47
    /// The gate's chain for outgoing packets. Its presence shows that the gate honours `passMark`.
    static let egressChain = "egress"

    let table: String
    private let family: Family
    /// The chain that was added last, to which rules belong.
    var chain = ""
    private(set) var sequence: UInt32
    private var messages: [[UInt8]] = []
    /// The sequence number of the first message after NFNL_MSG_BATCH_BEGIN.
    package let firstSequence: UInt32
    private(set) var addedSets: [AddressSet] = []
    private(set) var addedRuleCount = 0
    private(set) var elementChanges: [ElementChange] = []

    package init(table: String, _ family: Family, sequence: UInt32) {
        self.table = table
        self.family = family
        firstSequence = sequence &+ 1
        self.sequence = sequence
        appendMarker(NFNL_MSG_BATCH_BEGIN)
    }

    /// The number of messages that the kernel will acknowledge.
    package var messageCount: Int { messages.count - 1 }

    /// Ends the batch and returns its bytes, which must be passed to a single `send`.
    package consuming func finished() -> [UInt8] {
        appendMarker(NFNL_MSG_BATCH_END)
        return messages.flatMap(\.self)
    }

    /// Returns the bytes of `query`, which has the number `firstSequence` and is sent instead of the empty batch.
    consuming func encoding(_ query: Query) -> [UInt8] {
        switch query {
        case .table: append(NFT_MSG_GETTABLE, 0, [.string(NFTA_TABLE_NAME, table)])
        case .rules: append(NFT_MSG_GETRULE, NLM_F_DUMP, [.string(NFTA_RULE_TABLE, table)])
        case .chain(let name):
            append(NFT_MSG_GETCHAIN, 0, [.string(NFTA_CHAIN_TABLE, table), .string(NFTA_CHAIN_NAME, name)])
        case .set(let set):
            append(NFT_MSG_GETSET, 0, [.string(NFTA_SET_TABLE, table), .string(NFTA_SET_NAME, set.rawValue)])
        case .elements(let addresses, let set): append(NFT_MSG_GETSETELEM, 0, elements(addresses, of: set))
        }
        return messages[1]
    }

    /// Adds a message that creates the nftables table. The whole batch fails with EEXIST if the table exists.
    package mutating func addTable() {
        append(NFT_MSG_NEWTABLE, NLM_F_CREATE | NLM_F_EXCL, [.string(NFTA_TABLE_NAME, table)])
    }

    package mutating func ensureTable() { append(NFT_MSG_NEWTABLE, NLM_F_CREATE, [.string(NFTA_TABLE_NAME, table)]) }

    package mutating func deleteTable() { append(NFT_MSG_DELTABLE, 0, [.string(NFTA_TABLE_NAME, table)]) }

    /// Adds a message that creates the nftables ingress chain. The whole batch fails with EEXIST if the chain exists.
    package mutating func addIngressChain(on interface: String) {
        addChain("ingress", UInt32(NF_NETDEV_INGRESS.rawValue), NLM_F_EXCL, [.string(NFTA_HOOK_DEV, interface)])
    }

    package mutating func addOutputChain() { addChain("output", UInt32(NF_INET_LOCAL_OUT.rawValue), 0, []) }

    /// Adds the chains and rules of a gate on all interfaces. The whole batch fails with EEXIST if they exist.
    ///
    /// Only packets for this machine pass the gate, so that its containers still reach an address on another node.
    mutating func addRoutedGate() {
        addChain("input", UInt32(NF_INET_LOCAL_IN.rawValue), NLM_F_EXCL, [])
        addIPGateRules()
        addChain("forward", UInt32(NF_INET_FORWARD.rawValue), NLM_F_EXCL, [])
        for (number, field, set) in [
            (ETH_P_IP, Self.ipv4Destination, AddressSet.withdrawn4), (ETH_P_IPV6, Self.ipv6Destination, .withdrawn6),
        ] {
            add(set)
            let address: [NftablesAttribute] = .payload(offset: field.offset, length: field.length)
            addRule(protocolNumber: UInt16(number), address + .lookup(set.rawValue) + .drop)
        }
    }

    /// Adds the chain that keeps TCP and UDP sockets from sending without a lease. The removal of their address does not, if
    /// their sockets are transparent. It needs Linux 5.16.
    mutating func addEgressGate(on interface: String) {
        addChain(Self.egressChain, UInt32(NF_NETDEV_EGRESS.rawValue), NLM_F_EXCL, [.string(NFTA_HOOK_DEV, interface)])
        for version in [IPAddress(v4: 0), IPAddress(high: 0, low: 0)] {
            let match = PacketMatch(version)
            let isResetting: [NftablesAttribute] = match.source + .lookup(AddressSet.resetting(version).rawValue)
            addRule(protocolNumber: match.protocolNumber, match.isReset + isResetting + .accept)
            for transport in [IPPROTO_TCP, IPPROTO_UDP] {
                addRule(
                    protocolNumber: match.protocolNumber, with: match.hasProtocol(transport), field: match.sourceField,
                    .virtual(version), .alive(version), passesMarked: true)
            }
        }
    }

    mutating func addChain(
        _ name: String, _ number: UInt32, _ flags: Int32, _ hookAttributes: [NftablesAttribute],
        priority: Int32 = priority
    ) {
        chain = name
        let hook: [NftablesAttribute] =
            [
                .number(NFTA_HOOK_HOOKNUM, number),
                .number(NFTA_HOOK_PRIORITY, UInt32(bitPattern: priority)),
            ] + hookAttributes
        append(
            NFT_MSG_NEWCHAIN, NLM_F_CREATE | flags,
            [
                .string(NFTA_CHAIN_TABLE, table), .string(NFTA_CHAIN_NAME, chain),
                .nested(NFTA_CHAIN_HOOK, hook),
                .number(NFTA_CHAIN_POLICY, UInt32(NF_ACCEPT)), .string(NFTA_CHAIN_TYPE, "filter"),
            ])
    }

    package mutating func clearRules() {
        append(NFT_MSG_DELRULE, 0, [.string(NFTA_RULE_TABLE, table), .string(NFTA_RULE_CHAIN, chain)])
    }

    package mutating func add(_ set: AddressSet) {
        addedSets.append(set)
        var attributes: [NftablesAttribute] = [
            .string(NFTA_SET_TABLE, table), .string(NFTA_SET_NAME, set.rawValue),
            .number(NFTA_SET_KEY_LEN, set.keyBytes), .number(NFTA_SET_ID, sequence),
        ]
        attributes += set.keyType
        if set.hasTimeout { attributes.append(.number(NFTA_SET_FLAGS, NFT_SET_TIMEOUT.rawValue)) }
        append(NFT_MSG_NEWSET, NLM_F_CREATE, attributes)
    }

    package mutating func add(_ address: IPAddress, to set: AddressSet, timeoutMilliseconds: UInt64? = nil) {
        add([address], to: { _ in set }, timeoutMilliseconds: timeoutMilliseconds)
    }

    /// Adds the addresses with one message for each IP version.
    mutating func add(
        _ addresses: some Collection<IPAddress>, to setOf: (IPAddress) -> AddressSet, timeoutMilliseconds: UInt64? = nil
    ) {
        let timeout = timeoutMilliseconds.map { milliseconds in
            [NftablesAttribute(NFTA_SET_ELEM_TIMEOUT, withUnsafeBytes(of: milliseconds.bigEndian) { Array($0) })]
        }
        for group in addresses.byVersion {
            let set = setOf(group[0])
            elementChanges += group.map {
                .add(Element(address: $0, set: set), timeoutMilliseconds: timeoutMilliseconds)
            }
            for set in set.withCopy {
                append(NFT_MSG_NEWSETELEM, NLM_F_CREATE, elements(group, of: set, with: timeout ?? []))
            }
        }
    }

    /// Adds an element or restarts its timeout, which older kernels do not do for an element that is added again.
    mutating func renew(_ address: IPAddress, in set: AddressSet, timeoutMilliseconds: UInt64) {
        add(address, to: set, timeoutMilliseconds: timeoutMilliseconds)
        delete(address, from: set)
        add(address, to: set, timeoutMilliseconds: timeoutMilliseconds)
    }

    package mutating func delete(_ address: IPAddress, from set: AddressSet) { delete([address], from: { _ in set }) }

    mutating func delete(_ addresses: some Collection<IPAddress>, from setOf: (IPAddress) -> AddressSet) {
        for group in addresses.byVersion {
            let set = setOf(group[0])
            elementChanges += group.map { .delete(Element(address: $0, set: set)) }
            for set in set.withCopy { append(NFT_MSG_DELSETELEM, 0, elements(group, of: set)) }
        }
    }

    package mutating func clear(_ set: AddressSet) {
        elementChanges.append(.clear(set))
        for set in set.withCopy {
            append(NFT_MSG_DELSETELEM, 0, reference(to: set.rawValue))
        }
    }

    /// Adds rules that drop IP packets, ARP packets and neighbour solicitations for a virtual address that is not in
    /// the `alive` set, and SYNs for blocked addresses.
    package mutating func addGateRules() {
        let arpTarget: (offset: UInt32, length: UInt32) = (24, 4)
        // A gratuitous ARP has the address as its sender and its target. It must pass, or this machine would keep
        // sending to the previous holder. The kernel does not answer a request from an address that it has itself.
        let isFromOtherAddress: [NftablesAttribute] =
            .payload(offset: 14, length: 4) + .lookup(AddressSet.virtual4.rawValue, inverted: true)
        addRule(protocolNumber: UInt16(ETH_P_ARP), with: isFromOtherAddress, field: arpTarget, .virtual4, .alive4)
        // A neighbour solicitation (RFC 4861, section 4.3) is sent to a multicast group, so match the target address in
        // its body.
        let icmpv6: [NftablesAttribute] = .payload(offset: 6, length: 1) + .compare([58])
        let solicitation: [NftablesAttribute] = .payload(offset: 40, length: 1) + .compare([135])
        addRule(
            protocolNumber: UInt16(ETH_P_IPV6), with: icmpv6 + solicitation, field: Self.solicitationTarget,
            .virtualTarget6, .aliveTarget6)
        addIPGateRules()
    }

    private mutating func addIPGateRules() {
        let isOnLink = family == .netdev
        addRule(
            protocolNumber: UInt16(ETH_P_IP), field: Self.ipv4Destination, .virtual4, .alive4, passesMarked: isOnLink)
        addRule(
            protocolNumber: UInt16(ETH_P_IPV6), field: Self.ipv6Destination, .virtual6, .alive6, passesMarked: isOnLink)
        addSYNDropRule(protocolNumber: UInt16(ETH_P_IP), protocolAt: 9, field: Self.ipv4Destination, .held4)
        addSYNDropRule(protocolNumber: UInt16(ETH_P_IPV6), protocolAt: 6, field: Self.ipv6Destination, .held6)
    }

    private mutating func addRule(
        protocolNumber: UInt16, with conditions: [NftablesAttribute] = [], field: (offset: UInt32, length: UInt32),
        _ all: AddressSet, _ alive: AddressSet, passesMarked: Bool = false
    ) {
        let address: [NftablesAttribute] = .payload(offset: field.offset, length: field.length)
        let isClosed: [NftablesAttribute] = .lookup(all.rawValue) + .lookup(alive.rawValue, inverted: true)
        let isUnmarked: [NftablesAttribute] = passesMarked ? .hasMark(Self.passMark, inverted: true) : []
        addRule(protocolNumber: protocolNumber, conditions + address + isClosed + isUnmarked + .drop)
    }

    private mutating func addSYNDropRule(
        protocolNumber: UInt16, protocolAt protocolOffset: UInt32, field: (offset: UInt32, length: UInt32),
        _ held: AddressSet
    ) {
        addSegmentRule(
            protocolNumber: protocolNumber, protocolAt: protocolOffset, field: field, held, flags: 0x02, among: 0x12)
    }

    /// Adds rules that drop outgoing RSTs whose source address is in a `muted` set. Those with PSH pass: the kernel
    /// never sets that flag on an RST, and `EarlyConnectionResets` does.
    package mutating func addResetDropRules() {
        let reset = TCPSegmentHeader.Flags.reset.rawValue
        let mask = TCPSegmentHeader.Flags([.reset, .push]).rawValue
        addSegmentRule(
            protocolNumber: UInt16(ETH_P_IP), protocolAt: 9, field: (12, 4), .muted4, flags: reset, among: mask)
        addSegmentRule(
            protocolNumber: UInt16(ETH_P_IPV6), protocolAt: 6, field: (8, 16), .muted6, flags: reset, among: mask)
    }

    /// Adds the rules for `forwardingOutputSets`. The kernel aborts its own connections with RST and ACK, which passes
    /// both. So do handshakes, because an address can return a moment before it leaves the set `suspended`.
    mutating func addForwardingOutputRules() {
        let (syn, reset, push, ack): (UInt8, UInt8, UInt8, UInt8) = (0x02, 0x04, 0x08, 0x10)
        for version in [IPAddress(v4: 0), IPAddress(high: 0, low: 0)] {
            let match = PacketMatch(version)
            let drops: [(set: AddressSet, flags: UInt8, mask: UInt8)] = [
                (.quiet(version), reset, reset | push | ack), (.suspended(version), 0, syn | reset),
            ]
            for (set, flags, mask) in drops {
                addSegmentRule(
                    protocolNumber: match.protocolNumber, protocolAt: match.protocolOffset, field: match.sourceField,
                    set, flags: flags, among: mask)
            }
        }
    }

    /// Adds a rule that drops TCP segments whose address at `field` is in the set and whose flags, after masking, equal
    /// `flags`.
    private mutating func addSegmentRule(
        protocolNumber: UInt16, protocolAt protocolOffset: UInt32, field: (offset: UInt32, length: UInt32),
        _ set: AddressSet,
        flags: UInt8, among mask: UInt8
    ) {
        let tcp: [NftablesAttribute] = .payload(offset: protocolOffset, length: 1) + .compare([UInt8(IPPROTO_TCP)])
        let address: [NftablesAttribute] = .payload(offset: field.offset, length: field.length) + .lookup(set.rawValue)
        let hasFlags: [NftablesAttribute] =
            .payload(NFT_PAYLOAD_TRANSPORT_HEADER, offset: 13, length: 1) + .mask([mask]) + .compare([flags])
        addRule(protocolNumber: protocolNumber, tcp + address + hasFlags + .drop)
    }

    mutating func addRule(protocolNumber: UInt16, _ conditions: [NftablesAttribute]) {
        // `nft` names header fields only after the test that it would generate itself for this family of tables.
        let isProtocol: [NftablesAttribute] =
            switch family {
            case .netdev: .metaProtocol + .compare(withUnsafeBytes(of: protocolNumber.bigEndian) { Array($0) })
            case .inet:
                .metaFamily + .compare([UInt8(protocolNumber == UInt16(ETH_P_IP) ? NFPROTO_IPV4 : NFPROTO_IPV6)])
            }
        let expressions = isProtocol + conditions
        addedRuleCount += 1
        append(
            NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND,
            [
                .string(NFTA_RULE_TABLE, table), .string(NFTA_RULE_CHAIN, chain),
                .nested(NFTA_RULE_EXPRESSIONS, expressions),
            ])
    }

    private func elements(_ addresses: [IPAddress], of set: AddressSet, with attributes: [NftablesAttribute] = [])
        -> [NftablesAttribute]
    {
        reference(to: set.rawValue) + [.elements(keys: addresses.map(\.networkBytes), with: attributes)]
    }

    mutating func append(_ type: nf_tables_msg_types, _ flags: Int32, _ attributes: [NftablesAttribute]) {
        sequence &+= 1
        messages.append(Self.message(type, flags, family: family.number, sequence: sequence, attributes))
    }

    static func message(
        _ type: nf_tables_msg_types, _ flags: Int32, family: UInt8, sequence: UInt32, _ attributes: [NftablesAttribute]
    ) -> [UInt8] {
        let number = NFNL_SUBSYS_NFTABLES << 8 | Int32(type.rawValue)
        var message = NetlinkMessageBuilder(type: number, flags: NLM_F_REQUEST | NLM_F_ACK | flags, sequence)
        message.append(nfgenmsg(nfgen_family: family, version: UInt8(NFNETLINK_V0), res_id: 0))
        for attribute in attributes { message.appendAttribute(attribute.type, attribute.bytes) }
        return message.finished()
    }

    private mutating func appendMarker(_ type: Int32) {
        var message = NetlinkMessageBuilder(type: type, flags: NLM_F_REQUEST, sequence)
        let subsystem = UInt16(NFNL_SUBSYS_NFTABLES).bigEndian
        message.append(nfgenmsg(nfgen_family: UInt8(AF_UNSPEC), version: UInt8(NFNETLINK_V0), res_id: subsystem))
        messages.append(message.finished())
    }
}

extension Collection<IPAddress> {
    /// The IPv4 addresses and the IPv6 addresses, if there are any.
    var byVersion: [[IPAddress]] { [filter(\.isIPv4), filter { !$0.isIPv4 }].filter { !$0.isEmpty } }
}
