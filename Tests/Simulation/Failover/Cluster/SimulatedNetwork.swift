import Posix
import Raft
import VirtualIP

/// The links between the machines, and the router through which clients reach them.
final class SimulatedNetwork {
    struct Link: Hashable {
        var from: Int
        var to: Int
    }

    static let quietDelay = microseconds(50...200)

    private unowned let cluster: SimulatedCluster
    var delay = quietDelay
    /// The thousandths of Raft's messages that are lost, and that arrive a second time much later. Without
    /// duplicates, they also keep their order.
    var (lossRate, duplicationRate) = (0, 0)
    /// The thousandths of Raft's messages that TCP must retransmit, which also delays those behind them.
    var retransmissionRate = 0
    /// The links that carry nothing but ARP.
    var cuts: Set<Link> = [] { didSet { if !oldValue.isSubset(of: cuts) { didHeal() } } }
    /// Whether TCP retransmits the bulk lane's messages after a cut. It gives up on a long one.
    var retransmitsAfterCuts = false
    private var retransmissions: [() -> Void] = []
    /// The links that lose offers, withdrawals and their replies.
    var moveCuts: Set<Link> = []
    var arpCuts: Set<Link> = []
    /// Whether the switch drops frames whose source address is not the sender's.
    var dropsForwardedFrames = false
    /// Increases whenever a peer may have missed messages and can be reached again.
    var reconnections = 0
    /// The machine to which the router sends each address's traffic.
    var routerTargets: [IPAddress: Int] = [:]
    private var lastArrivals: [Link: Instant] = [:]
    private var lastBulkArrivals: [Link: Instant] = [:]

    init(_ cluster: SimulatedCluster) { self.cluster = cluster }

    private func didHeal() {
        reconnections += 1
        let waiting = retransmissions
        retransmissions = []
        for retransmit in waiting { retransmit() }
    }

    func links(of machine: SimulatedMachine) -> (outgoing: [Link], incoming: [Link]) {
        let indices = cluster.machines.indices
        return (indices.map { Link(from: machine.index, to: $0) }, indices.map { Link(from: $0, to: machine.index) })
    }

    /// Cuts these machines off from all others, and repairs the remaining links.
    func isolate(_ machines: SimulatedMachine...) {
        cluster.trace("network: isolates \(machines.map(\.id))")
        cuts = Set(machines.map(links).flatMap { $0.outgoing + $0.incoming })
    }

    func isCut(from sender: SimulatedMachine, to receiver: SimulatedMachine) -> Bool {
        !cuts.isEmpty && cuts.contains(Link(from: sender.index, to: receiver.index))
    }

    func forwardsFrames(from sender: SimulatedMachine, to receiver: SimulatedMachine) -> Bool {
        !dropsForwardedFrames && !isCut(from: sender, to: receiver)
    }

    func connectedPeers(of machine: SimulatedMachine) -> [NodeID] {
        cluster.machines.filter {
            $0 !== machine && $0.gateway != nil && !(cluster.options.detectsCuts && isCut(from: $0, to: machine))
        }.map(\.id)
    }

    // MARK: Between nodes

    func send(_ outgoing: OutgoingMessage, from sender: SimulatedMachine) {
        let (receiver, sentAt) = (cluster.machine(outgoing.to), cluster.now)
        guard !isCut(from: sender, to: receiver), !cluster.chance(lossRate) else { return }
        let deliver: () -> Void = { receiver.gateway?.receive(outgoing.message, from: sender, sentAt: sentAt) }
        if duplicationRate > 0 {
            cluster.schedule(in: delay, deliver)
            if cluster.chance(duplicationRate) { cluster.schedule(in: milliseconds(1...100), deliver) }
        } else {
            let link = Link(from: sender.index, to: receiver.index)
            let arrival = max(lastArrivals[link] ?? .zero, cluster.now + cluster.draw(delay) + retransmissionDelay())
            lastArrivals[link] = arrival
            cluster.schedule(at: arrival, deliver)
        }
    }

    func sendDatagram(_ outgoing: OutgoingMessage, from sender: SimulatedMachine) {
        let (receiver, sentAt) = (cluster.machine(outgoing.to), cluster.now)
        guard !isCut(from: sender, to: receiver), !cluster.chance(lossRate + retransmissionRate) else { return }
        cluster.schedule(in: delay) {
            receiver.gateway?.receive(outgoing.message, from: sender, sentAt: sentAt, isDatagram: true)
        }
    }

    /// Later segments reveal a loss quickly, but a lost retransmission waits for a timeout.
    private func retransmissionDelay() -> Nanoseconds {
        var delay = Nanoseconds.zero
        for wait in [20, 200, 400, 800, 1600] as [UInt64] {
            guard retransmissionRate > 0, cluster.chance(retransmissionRate) else { break }
            delay = delay + .milliseconds(wait)
        }
        return delay
    }

    func sendMoveMessage(
        from sender: SimulatedMachine, to node: NodeID, _ deliver: @escaping (SimulatedGateway) -> Void
    ) {
        if moveCuts.contains(Link(from: sender.index, to: cluster.machine(node).index)) { return }
        sendBulk(from: sender, to: node, deliver)
    }

    /// The bulk lane keeps its messages in order, and they reach only the process that it is connected to.
    private func sendBulk(
        from sender: SimulatedMachine, to node: NodeID, _ deliver: @escaping (SimulatedGateway) -> Void
    ) {
        guard let gateway = cluster.machine(node).gateway else { return }
        sendBulk(on: Link(from: sender.index, to: gateway.machine.index), delay: delay) {
            gateway.consensus.run { deliver(gateway) }
        }
    }

    private func sendBulk(on link: Link, delay: ClosedRange<Nanoseconds>, _ deliver: @escaping () -> Void) {
        if cuts.contains(link), retransmitsAfterCuts {
            retransmissions.append { [unowned self] in sendBulk(on: link, delay: milliseconds(0...200), deliver) }
        }
        guard !cuts.contains(link) else { return }
        let arrival = max(lastBulkArrivals[link] ?? .zero, cluster.now + cluster.draw(delay))
        lastBulkArrivals[link] = arrival
        cluster.schedule(at: arrival, deliver)
    }

    func broadcastBulk(from sender: SimulatedMachine, _ deliver: @escaping (SimulatedGateway) -> Void) {
        for node in connectedPeers(of: sender) { sendBulk(from: sender, to: node, deliver) }
    }

    /// Sends a guard's datagram, which may be late where Raft's messages are.
    func broadcastNotice(from sender: SimulatedMachine, _ deliver: @escaping (SimulatedGateway) -> Void) {
        for receiver in cluster.machines where receiver !== sender && !isCut(from: sender, to: receiver) {
            if cluster.chance(lossRate) { continue }
            cluster.schedule(in: duplicationRate > 0 ? microseconds(50...60_000) : delay) {
                if let gateway = receiver.gateway { gateway.consensus.run { deliver(gateway) } }
            }
        }
    }

    // MARK: ARP

    func neighbours(of machine: SimulatedMachine) -> [SimulatedMachine] {
        cluster.machines.filter { $0 !== machine && !arpCuts.contains(Link(from: machine.index, to: $0.index)) }
    }

    func send(_ packet: LoneHolder.Packet, from sender: SimulatedMachine) {
        switch packet {
        case .routerQuery:
            for address in cluster.addresses where sender.hasUplink { deliver(.routerAnswer, of: address, to: sender) }
        case .announcement(let address):
            if sender.hasUplink { routerTargets[address] = sender.index }
            for machine in neighbours(of: sender) {
                deliver(.holder(mac: [UInt8(sender.index)]), of: address, to: machine)
                machine.gate.relay(to: sender, address)
            }
        case .probe(let address):
            // A quarter of the probes is lost, but never three in a row.
            sender.lostProbes = sender.lostProbes < 2 && cluster.chance(250) ? sender.lostProbes + 1 : 0
            for machine in neighbours(of: sender) where sender.lostProbes == 0 {
                deliver(.probe, of: address, to: machine)
                if machine.gate.answers(for: address) {
                    deliver(.holder(mac: [UInt8(machine.index)]), of: address, to: sender)
                }
            }
        }
    }

    private func deliver(_ observation: LoneHolder.Observation, of address: IPAddress, to machine: SimulatedMachine) {
        guard machine.gateway?.ownership.withState({ $0.loneHolder.watched.contains(address) }) == true else { return }
        cluster.schedule(after: .microseconds(200)) { machine.gateway?.hear(observation, of: address) }
    }
}
