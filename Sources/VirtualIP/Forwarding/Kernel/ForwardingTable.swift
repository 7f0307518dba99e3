import CLinux
import Glibc
import Posix
import Raft

/// The nftables table that forwards packets on one interface. Its chains surround those of the guard's gate: marks are
/// set before it, and packets are forwarded after it, so only under a lease or a grant. The chains are empty while
/// this node holds all addresses and forwards nothing.
struct ForwardingTable {
    typealias Rules = ConnectionForwarding.Rules

    struct Link: Hashable {
        var name: String
        var index: UInt32
        var mac: EthernetAddress
    }

    /// `nft` could not load a saved chain whose name is one of its keywords, such as `mark`.
    private enum Chain: String, CaseIterable {
        case grants, owners = "to-owners", outgoing
    }

    /// A transaction of this size takes about a millisecond, for which the guard's lease renewals wait.
    private static let elementsPerTransaction = 256
    /// Resets are suppressed and packets forwarded for this long after the last check, so that a killed process leaves
    /// nothing in force.
    static let lifetimeMilliseconds: UInt64 = 5000
    private static let renewedSets: [NftablesBatch.AddressSet] = [.forwarded4, .forwarded6]

    let link: Link
    /// The addresses for which `TrafficControlResetFilter` may exist, whose resets `setRules` must therefore mark.
    var filteredAddresses: [IPAddress] = []
    private let name: String
    private let filter: OutgoingTCPResetFilter
    private var rules: [Rules] = []
    private var ruleCount = 0
    /// The sets that this process has emptied, and whose elements it therefore knows.
    private var flowSets: Set<String> = []

    /// Creates the table, or empties that of an earlier process.
    init(_ link: Link, replacing: Bool, through filter: OutgoingTCPResetFilter) throws(SystemError) {
        self.link = link
        self.filter = filter
        name = "gwnode-forward-\(link.name)"
        let missing = try filter.withSocket { [name] socket in
            Chain.allCases.filter { replacing || socket.count(.chain($0.rawValue), in: name, .netdev) != 1 }
        }
        try commit("set up forwarding") { batch in
            batch.ensureTable()
            if replacing {
                batch.deleteTable()
                batch.addTable()
            }
            for set in Self.renewedSets + [.granted4, .granted6] { batch.add(set) }
            for chain in missing { add(chain, to: &batch) }
        }
    }

    private func add(_ chain: Chain, to batch: inout NftablesBatch) {
        let hook = chain == .outgoing ? NF_NETDEV_EGRESS : NF_NETDEV_INGRESS
        batch.addChain(
            chain.rawValue, UInt32(hook.rawValue), 0, [.string(NFTA_HOOK_DEV, link.name)],
            priority: NftablesBatch.priority + (chain == .owners ? 10 : -10))
    }

    private func commit(_ operation: String, _ fill: (inout NftablesBatch) -> Void) throws(SystemError) {
        try filter.withSocket { socket throws(SystemError) in _ = try socket.commit(operation, in: name, .netdev, fill)
        }
    }

    /// Whether another program has removed or replaced the table. Counting its rules takes much longer than the rest.
    func isDamaged(countingRules: Bool) -> Bool {
        if countingRules, (try? filter.withSocket { $0.isDormant(name, .netdev) }) == true { return true }
        let checks: [(query: NftablesBatch.Query, count: Int)] = [
            (.chain(Chain.owners.rawValue), 1), (.rules, ruleCount),
        ]
        return checks.prefix(countingRules ? 2 : 1).contains { query, expected in
            (try? filter.withSocket { $0.count(query, in: name, .netdev) }).map { $0 != expected } == true
        }
    }

    func remove() { try? commit("remove the nftables table \(name)") { $0.deleteTable() } }

    // MARK: Elements

    func grant(_ address: IPAddress, until end: Instant) throws(SystemError) {
        let (set, timeout) = (NftablesBatch.AddressSet.granted(address), (end - .now()).count / 1_000_000)
        try commit("renew a grant") { batch in
            batch.renew(address, in: set, timeoutMilliseconds: timeout == 0 ? 1000 : timeout)
            if timeout == 0 { batch.delete(address, from: set) }
        }
    }

    func renewLifetimes() throws(SystemError) {
        guard rules.contains(where: { !$0.owners.isEmpty }) else { return }
        try commit("renew the forwarding rules", addLifetimes)
    }

    private func addLifetimes(to batch: inout NftablesBatch) {
        for set in Self.renewedSets { batch.clear(set) }
        let forwarded = rules.filter { !$0.owners.isEmpty }
        batch.add(forwarded.map(\.address), to: { .forwarded($0) }, timeoutMilliseconds: Self.lifetimeMilliseconds)
    }

    mutating func changeFlows(of node: NodeID, _ address: IPAddress, added: [TCPFlow], removed: [TCPFlow])
        throws(SystemError)
    {
        let set = try flowSet(of: node, address)
        for (flows, type, flags) in [(removed, NFT_MSG_DELSETELEM, 0), (added, NFT_MSG_NEWSETELEM, NLM_F_CREATE)] {
            for chunk in flows.chunks(of: Self.elementsPerTransaction) {
                let keys: [[UInt8]] = chunk.map { NftablesBatch.key($0.peer.ip, ports: [$0.peer.port, $0.local.port]) }
                try commit("change the forwarded connections") {
                    $0.append(type, flags, $0.reference(to: set) + [.elements(keys: keys)])
                }
            }
        }
    }

    private mutating func flowSet(of node: NodeID, _ address: IPAddress) throws(SystemError) -> String {
        let set = "node\(node.number)_" + "\(address)".map { $0 == "." || $0 == ":" ? "_" : String($0) }.joined()
        if flowSets.contains(set) { return set }
        try commit("add a set of forwarded connections") { batch in
            batch.addSet(set, ofAddressesLike: address, withPorts: 2)
            batch.append(NFT_MSG_DELSETELEM, 0, batch.reference(to: set))
        }
        flowSets.insert(set)
        return set
    }

    // MARK: Rules

    mutating func setRules(_ rules: [Rules]) throws(SystemError) {
        self.rules = rules
        var sets: [IPAddress: [String]] = [:]
        for rule in rules {
            for owner in rule.owners {
                sets[rule.address, default: []].append(try flowSet(of: owner.node, rule.address))
            }
        }
        var count = 0
        try commit("change the forwarding rules") { batch in
            addLifetimes(to: &batch)
            for chain in Chain.allCases {
                batch.chain = chain.rawValue
                batch.clearRules()
                for rule in rules where rule.isOwner || !rule.owners.isEmpty || filteredAddresses.contains(rule.address)
                {
                    for expressions in self.rules(in: chain, rule, sets[rule.address] ?? []) {
                        batch.addRule(protocolNumber: PacketMatch(rule.address).protocolNumber, expressions)
                    }
                }
            }
            count = batch.addedRuleCount
        }
        ruleCount = count
    }

    private func rules(in chain: Chain, _ rule: Rules, _ sets: [String]) -> [[NftablesAttribute]] {
        let match = PacketMatch(rule.address)
        let mark = [NftablesAttribute].setMark(NftablesBatch.passMark)
        let granted = [NftablesAttribute].lookup(NftablesBatch.AddressSet.granted(rule.address).rawValue)
        let fromPeers = rule.peers.map { PacketMatch.isFrom($0) + match.isTo }
        switch chain {
        case .grants:
            guard rule.isOwner else { return [] }
            // A SYN that no holder has forwarded follows an outdated ARP entry, and belongs to the holder.
            let isGranted: [NftablesAttribute] = match.destination + granted + mark
            return fromPeers.map { $0 + isGranted } + [match.isTo + match.isSYN + .accept, match.isTo + isGranted]
        case .outgoing:
            let permit: [NftablesAttribute] =
                .hasMark(NftablesBatch.passMark, inverted: true) + .setMark(TrafficControlResetFilter.permitMark)
            let isReset = match.isBareReset + match.isFrom
            return (filteredAddresses.contains(rule.address) ? [isReset + permit] : [])
                + (rule.isOwner ? [match.isFrom + match.source + granted + mark] : [])
        case .owners:
            // The mark is of no concern to the machine's own rules.
            let unmark: [NftablesAttribute] = .hasMark(NftablesBatch.passMark) + .setMark(0)
            // No frame is forwarded twice. A SYN that an owner's guard relays back has been forwarded already.
            var rules = rule.isOwner ? fromPeers.map { $0 + unmark + .accept } : []
            let isCurrent = match.destination + .lookup(NftablesBatch.AddressSet.forwarded(rule.address).rawValue)
            for (owner, set) in zip(rule.owners, sets) {
                let isListed: [NftablesAttribute] = isCurrent + match.isTo + match.flow + .lookup(set)
                let readdress: [NftablesAttribute] =
                    .setLinkHeader(owner.mac.bytes, offset: 0) + .setLinkHeader(link.mac.bytes, offset: 6)
                rules.append(PacketMatch.isFrom(owner.mac) + match.isSYN + isListed + .drop)
                rules.append(isListed + readdress + .forward(to: link.index))
                // Every owner gets the errors that path MTU discovery needs, and ignores those of others' connections.
                rules.append(isCurrent + match.isTo + match.isICMPError + readdress + .duplicate(to: link.index))
            }
            return rules + (rule.isOwner ? [match.isTo + unmark] : [])
        }
    }
}
