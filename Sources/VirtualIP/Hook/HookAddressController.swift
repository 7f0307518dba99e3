import Glibc
import Posix
import Raft

/// The `AddressController` that moves virtual addresses with an operator's command, for example through a cloud API.
/// `VirtualIPClaimState` decides when they are wanted, one `HookStateMachine` per address decides what to run, and
/// `HookRunner` runs it.
///
/// There is no guard and no kernel gate. An address is exclusive to one node only if the command's claim takes it away
/// from every other node.
package final class HookAddressController: AddressController {
    private let hook: AddressHookSettings
    private let runner: HookRunner
    private var claim = VirtualIPClaimState()
    private var wanted: [IPAddress] = []
    private var sequences: [IPAddress: HookStateMachine] = [:]
    private var isLeft = false
    /// The reason for each address that this node should hold but does not.
    private var refusals: [IPAddress: AddressProblem] = [:]
    private var toldTroubles: [AddressProblem] = []
    private let noteTroubles: ([AddressProblem]) -> Void

    /// Creates the controller. `onChange` is called on another thread when a turn is due. `onProblemsChanged` is called
    /// during the turn in which the address problems change.
    package init(
        _ hook: AddressHookSettings, cluster: String, node: NodeID, name: String,
        onChange: @escaping @Sendable () -> Void, noteTroubles: @escaping ([AddressProblem]) -> Void = { _ in }
    ) throws(VirtualIPError) {
        guard access(hook.command, X_OK) == 0 else {
            throw VirtualIPError(
                "cannot run \(hook.command): \(SystemError.message(for: errno))",
                cure: "set virtualAddress.command to a program that this user can run")
        }
        self.hook = hook
        self.noteTroubles = noteTroubles
        do throws(SystemError) {
            runner = try HookRunner(
                command: hook.command,
                environment: [
                    "GWNODE_CLUSTER=\(cluster)", "GWNODE_NODE_ID=\(node.number)", "GWNODE_NODE_NAME=\(name)",
                ], onEnd: onChange)
        } catch { throw VirtualIPError("\(error)", cure: error.cure) }
    }

    /// Releases all held addresses and waits for the commands, for at most twice the hook timeout.
    deinit {
        defer { runner.stop() }
        if isLeft { return }
        let deadline = Instant.now() + hook.limits.timeout * 2
        for address in sequences.keys { sequences[address]?.want(nil) }
        while !isClear, Instant.now() < deadline {
            for end in runner.takeEnds() { _ = take(end, at: .now()) }
            advance(at: .now())
            _ = poll(nil, 0, 5)
        }
    }

    /// Leaves the addresses in place. The new process claims them again, which has no effect on addresses that are
    /// already here.
    package func leaveToNewProcess() { isLeft = true }

    package var held: [IPAddress] { wanted.filter { sequences[$0]?.isHeld == true } }
    package var fence: AddressFence { .lease }
    package var canHold: Bool { true }
    package var isClear: Bool { sequences.values.allSatisfy(\.isClear) }
    package var occupied: Set<IPAddress> { Set(sequences.filter { !$0.value.isClear }.keys) }
    package var refused: Set<IPAddress> { toldTroubles.refused }
    package var onHold: IngressBlock { .nothing }

    /// Does nothing, because a hook command cannot block traffic.
    package func keepBack(_ hold: IngressBlock, for addresses: Set<IPAddress>) {}

    package func configure(addresses: [IPAddress], ports: [UInt16]) {
        wanted = addresses
        for address in addresses where sequences[address] == nil {
            sequences[address] = HookStateMachine(address, hook.limits)
        }
    }

    package func turn(now: Instant, lease: Lease?, share: AddressShare, isShuttingDown: Bool) -> AddressTurnResult {
        let before = held
        let failures = runner.takeEnds().compactMap { end in take(end, at: now).map { (end.call.address, $0) } }
        var usable = lease
        if let end = lease?.validUntil { usable?.validUntil = end - fence.allowance }
        let conditions = VirtualIPClaimState.Conditions(
            now: now, lease: usable, wanted: share.wanted(of: wanted), tenure: share.tenure,
            isShuttingDown: isShuttingDown)
        var resignation = carryOut(claim.turn(conditions), conditions)
        for (address, failure) in failures where claim.held.contains(address) {
            let reason: VirtualIPClaimState.Reason =
                switch failure {
                case .claimFailed: .claimFailed
                case .notHere: .addressTakenAway
                }
            refusals[address] = AddressProblem(
                address, failure == .claimFailed ? .refused : .takenAway, "\(hook.command): \(reason)")
            resignation = carryOut(claim.refuse(address, because: reason, conditions), conditions) ?? resignation
        }
        refusals = refusals.filter { lease != nil && wanted.contains($0.key) && sequences[$0.key]?.isHeld != true }
        let troubles = wanted.compactMap { refusals[$0] }
        if troubles != toldTroubles {
            toldTroubles = troubles
            noteTroubles(troubles)
        }
        advance(at: now)
        sequences = sequences.filter { wanted.contains($0.key) || !$0.value.isClear }
        let deadline = sequences.values.map(\.nextDeadline).min() ?? .distantFuture
        return AddressTurnResult(
            nextDeadline: min(claim.nextDeadline, deadline), resignation: resignation, hasChanged: held != before)
    }

    private func take(_ end: HookRunner.Completion, at now: Instant) -> HookStateMachine.Failure? {
        let failure = sequences[end.call.address]?.ended(end.outcome, at: now)
        let text = "vip: `\(end.call)` ended after \(end.duration): \(end.outcome)"
        switch end.outcome {
        case .exited(status: 0):
            end.call.verb == .status ? Log.debug(text) : Log.info(text)
        case .exited, .killed, .notStarted:
            Log.warning(end.lastLine.isEmpty ? text : "\(text): \(end.lastLine)")
        }
        return failure
    }

    private func advance(at now: Instant) {
        for address in Array(sequences.keys) {
            while let action = sequences[address]?.next(at: now) {
                switch action {
                case .run(let call): runner.start(call)
                case .kill: runner.kill(address)
                }
            }
        }
    }

    private func carryOut(
        _ actions: [VirtualIPClaimState.Action], _ conditions: VirtualIPClaimState.Conditions
    ) -> VirtualIPClaimState.Reason? {
        var resignation: VirtualIPClaimState.Reason?
        for action in actions {
            switch action {
            case .claim(let address): sequences[address]?.want(conditions.lease?.term)
            case .announce: break
            case .release(let address, let reason):
                sequences[address]?.want(nil)
                Log.info(
                    "vip: releasing \(address), \(reason)",
                    [.event("address-release-begun"), .address("\(address)"), .reason("\(reason)")])
            case .resign(let reason):
                reason.logResignation()
                resignation = reason
            }
        }
        return resignation
    }
}
