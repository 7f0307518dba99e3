import Posix
import Raft
import VirtualIP

/// The guard process, and the gateway's end of the socket to it. Commands and reports take time, so the gateway's
/// knowledge of its addresses lags, and the guard keeps acting while the gateway is stalled.
final class SimulatedGuard: VirtualIPController {
    private struct Command: Equatable {
        var lease: LeaderLease?
        var share = VirtualIPsToHold.all
        var isShuttingDown = false
        var block = IngressBlockLevel.nothing
        var blocked: Set<IPAddress> = []
    }

    private struct Report: Equatable {
        var held: [IPAddress] = []
        var occupied: Set<IPAddress> = []
        var block = IngressBlockLevel.nothing
    }

    private unowned let machine: SimulatedMachine
    /// The guard's own thread, and the gateway's thread that reads its reports.
    let (thread, supervisor): (SimulatedThread, SimulatedThread)

    // The gateway's state.
    private var command = Command()
    private var (sent, confirmed) = (0, -1)
    private var requested = UnconfirmedClaims()
    private var report = Report()
    private var resignation: VirtualIPClaimStateMachine.Reason?
    private(set) var reportedLosses = 0
    private var lastHeld: [IPAddress] = []

    // The guard's state.
    private let driver: VirtualIPClaimDriver
    private var received = (command: Command(), sequence: 0)
    private var notices = VirtualIPReleaseNoticeSchedule()
    private var noticeShare = VirtualIPsToHold.all
    private var isGatewayGone = false

    init(on machine: SimulatedMachine) {
        self.machine = machine
        (thread, supervisor) = (SimulatedThread(on: machine), SimulatedThread(on: machine))
        driver = VirtualIPClaimDriver(provider: machine.gate)
        driver.detachForUpgrade()
        driver.configure(addresses: machine.cluster.addresses, ports: [])
        report.occupied = driver.occupied
        thread.post(turn)
    }

    var holdsAlone: Bool { received.command.share.tenure == .alone }

    func stop() {
        thread.stop()
        supervisor.stop()
        machine.gate.stopRelay()
    }

    // MARK: The gateway's side

    var held: [IPAddress] { report.held }
    var fence: VirtualIPFenceKind { machine.gate.fence }
    var canHoldAddresses: Bool { true }
    var canHoldAlone: Bool { true }
    var isClear: Bool { report.occupied.isEmpty && confirmed == sent }
    var occupied: Set<IPAddress> { confirmed == sent ? report.occupied : report.occupied.union(requested.addresses) }
    var refused: Set<IPAddress> { [] }
    var ingressBlock: IngressBlockLevel { report.block }

    func configure(addresses: [IPAddress], ports: ServedPorts) {}

    func detachForUpgrade() {}

    func blockIngress(_ block: IngressBlockLevel, for addresses: Set<IPAddress>) {
        (command.block, command.blocked) = (block, addresses)
        send()
    }

    func turn(now: Instant, lease: LeaderLease?, share: VirtualIPsToHold, isShuttingDown: Bool) -> VirtualIPTurnResult {
        requested.update(areAllConfirmed: confirmed == sent)
        if (lease, share, isShuttingDown) != (command.lease, command.share, command.isShuttingDown) {
            if lease != nil { requested.insert(share.wanted(of: machine.cluster.addresses)) }
            (command.lease, command.share, command.isShuttingDown) = (lease, share, isShuttingDown)
            send()
        }
        defer { lastHeld = held }
        return VirtualIPTurnResult(
            nextDeadline: .distantFuture, resignation: resignation.take(), didHeldAddressesChange: held != lastHeld)
    }

    private func send() {
        sent += 1
        thread.post { [self, command, sent] in
            if (command.block, command.blocked) != (received.command.block, received.command.blocked) {
                driver.blockIngress(command.block, for: command.blocked)
            }
            received = (command, sent)
            turn()
        }
    }

    private func receive(_ new: Report, sequence: Int, resignation: VirtualIPClaimStateMachine.Reason?) {
        let hasChanged = new != report || resignation != nil || new.occupied.isEmpty && command.lease == nil
        if new.held.lacksAny(of: report.held) { reportedLosses += 1 }
        (report, confirmed) = (new, sequence)
        self.resignation = resignation ?? self.resignation
        if hasChanged { machine.gateway?.wake() }
    }

    // MARK: The guard's side

    func handleGatewayExit() {
        thread.run(after: machine.cluster.draw(microseconds(200...3000))) { [self] in
            isGatewayGone = true
            turn()
        }
    }

    private func turn() {
        let (command, sequence) = received
        let lease = command.isShuttingDown ? nil : command.lease
        let result = driver.turn(
            now: machine.now, lease: isGatewayGone ? nil : lease, share: command.share,
            isShuttingDown: command.isShuttingDown || isGatewayGone)
        if !driver.isClear { noticeShare = command.share }
        notices.update(
            holdsAddresses: !driver.isClear, lease: lease?.term, isGatewayGone: isGatewayGone, now: machine.now)
        if let (term, cause) = notices.takeDue(at: machine.now) { notify(cause, of: term) }
        if isGatewayGone, driver.isClear, notices.nextDeadline == .distantFuture { return stop() }
        let report = Report(held: driver.held, occupied: driver.occupied, block: driver.ingressBlock)
        supervisor.post { [self] in receive(report, sequence: sequence, resignation: result.resignation) }
        thread.setTimer(at: min(result.nextDeadline, notices.nextDeadline), turn)
    }

    private func notify(_ cause: VirtualIPReleaseNotice.Cause, of term: Term) {
        guard let notice = VirtualIPReleaseNotice(node: machine.id, term: term, cause: cause, holding: noticeShare)
        else {
            return
        }
        machine.cluster.network.broadcastNotice(from: machine) { $0.receive(notice) }
    }
}
