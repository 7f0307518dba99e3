import Glibc
import Posix
import Raft

/// The `VirtualIPController` that moves virtual addresses with an operator's command, for example through a cloud API.
/// `VirtualIPHookCoordinator` decides what to run, and `VirtualIPHookRunner` runs it.
///
/// There is no guard and no kernel gate. An address is exclusive to one node only if the command's claim takes it away
/// from every other node.
package final class HookVirtualIPController: VirtualIPController {
    /// A stop must leave time for open requests before systemd kills the node.
    private static let maxWaitForClaim: Nanoseconds = .seconds(15)

    private let hook: VirtualIPHookSettings
    private let runner: VirtualIPHookRunner
    private var coordinator: VirtualIPHookCoordinator
    private var isDetached = false
    /// The outcome and the last line of output of each address's last call that has failed.
    private var lastErrors: [IPAddress: String] = [:]
    private var claimErrors: [IPAddress: String] = [:]
    private var reportedProblems: [VirtualIPProblem] = []
    private let onProblemsChanged: ([VirtualIPProblem]) -> Void

    /// Creates a controller that moves virtual addresses with the operator's command. `onChange` is called on another
    /// thread when a command has finished and `turn` must be called. `onProblemsChanged` is called from `turn` when the
    /// address problems change.
    package init(
        _ hook: VirtualIPHookSettings, cluster: String, node: NodeID, name: String, isUpgrade: Bool = false,
        onChange: @escaping @Sendable () -> Void, onProblemsChanged: @escaping ([VirtualIPProblem]) -> Void = { _ in }
    ) throws(VirtualIPError) {
        guard access(hook.command, X_OK) == 0 else {
            throw VirtualIPError(
                "cannot run \(hook.command): \(SystemError.message(for: errno))",
                hint: "set virtualAddress.command to a program that this user can run")
        }
        self.hook = hook
        coordinator = VirtualIPHookCoordinator(hook.limits, isUpgrade: isUpgrade)
        self.onProblemsChanged = onProblemsChanged
        do throws(SystemError) {
            runner = try VirtualIPHookRunner(
                command: hook.command,
                environment: [
                    "GWNODE_CLUSTER=\(cluster)", "GWNODE_NODE_ID=\(node.number)", "GWNODE_NODE_NAME=\(name)",
                ], onCompletion: onChange)
        } catch { throw VirtualIPError("\(error)", hint: error.hint) }
    }

    /// Releases all addresses, and waits for that for at most twice the command's timeout. With `claimsFirst`, an address
    /// that no other node claims in that time stays.
    deinit {
        defer { runner.stop() }
        if isDetached { return }
        let wait = hook.limits.timeout * 2
        let deadline = Instant.now() + (hook.limits.claimsFirst ? min(wait, Self.maxWaitForClaim) : wait)
        while Instant.now() < deadline {
            _ = advance(.init(now: .now(), lease: nil, wanted: [], isShuttingDown: true))
            if coordinator.isReleased { return }
            sleep(for: .milliseconds(5))
        }
    }

    /// Leaves the virtual addresses in place when this controller is destroyed. The new process of the upgrade claims
    /// them again, which has no effect on addresses that are already here.
    package func detachForUpgrade() { isDetached = true }

    package var held: [IPAddress] { coordinator.held }
    package var stayingUntilClaimed: [IPAddress] { coordinator.stayingUntilClaimed }
    package var fence: VirtualIPFenceKind { .lease }
    package var canHoldAddresses: Bool { true }
    package var isClear: Bool { coordinator.isClear }
    package var occupied: Set<IPAddress> { coordinator.occupied }
    package var refused: Set<IPAddress> { reportedProblems.refused.union(coordinator.unreleasable) }
    package var ingressBlock: IngressBlockLevel { .nothing }

    /// Does nothing, because a hook command cannot block traffic.
    package func blockIngress(_ block: IngressBlockLevel, for addresses: Set<IPAddress>) {}

    package func configure(addresses: [IPAddress], ports: ServedPorts) { coordinator.configure(addresses) }

    package func withhold(_ addresses: Set<IPAddress>) { coordinator.withheld = addresses }

    package func turn(now: Instant, lease: LeaderLease?, share: VirtualIPsToHold, isShuttingDown: Bool)
        -> VirtualIPTurnResult
    {
        let before = held
        var usable = lease
        if let end = lease?.validUntil { usable?.validUntil = end - fence.safetyMargin }
        let resignation = advance(
            VirtualIPClaimStateMachine.Conditions(
                now: now, lease: usable, wanted: share.wanted(of: coordinator.configured), tenure: share.tenure,
                isShuttingDown: isShuttingDown))
        if case let problems = problems, problems != reportedProblems {
            reportedProblems = problems
            onProblemsChanged(problems)
        }
        return VirtualIPTurnResult(
            nextDeadline: coordinator.nextDeadline, resignation: resignation, didHeldAddressesChange: held != before)
    }

    private func advance(_ conditions: VirtualIPClaimStateMachine.Conditions) -> VirtualIPClaimStateMachine.Reason? {
        for completion in runner.takeCompletions() {
            log(completion)
            coordinator.handleExit(of: completion.call.address, completion.outcome, at: conditions.now)
        }
        let turn = coordinator.turn(conditions)
        for (address, reason) in turn.releases {
            Log.info(
                "vip: releasing \(address), \(reason)",
                [.event("address-release-begun"), .address("\(address)"), .reason("\(reason)")])
        }
        turn.resignation?.logResignation()
        for (address, action) in turn.commands {
            switch action {
            case .run(let call): runner.start(call)
            case .kill: runner.kill(address)
            }
        }
        return turn.resignation
    }

    private var problems: [VirtualIPProblem] {
        let unreleasable = coordinator.unreleasable
        let refusals = coordinator.configured.filter { !unreleasable.contains($0) }.compactMap { address in
            coordinator.refusals[address].map { reason in
                let error: String = claimErrors[address].map { ": \($0)" } ?? ""
                return VirtualIPProblem(
                    address, reason == .claimFailed ? .refused : .removedExternally,
                    "\(hook.command): \(reason)\(error)")
            }
        }
        return refusals
            + unreleasable.sorted { $0.description < $1.description }.map {
                VirtualIPProblem($0, .notReleased, "\(hook.command): \(lastErrors[$0] ?? "")")
            }
    }

    private func log(_ completion: VirtualIPHookRunner.Completion) {
        let (call, outcome) = (completion.call, completion.outcome)
        let text = "vip: `\(call)` ended after \(completion.duration): \(outcome)"
        let output = completion.lastOutputLine.isEmpty ? "" : ": \(completion.lastOutputLine)"
        let isExpected =
            outcome == .exited(status: 0)
            || call.verb == .status && outcome == .exited(status: 1) && !held.contains(call.address)
        let hasTimedOut: Bool = outcome == .killed && completion.duration >= hook.limits.timeout * 9 / 10
        let error: String = hasTimedOut ? "it exceeded virtualAddress.timeout (\(hook.limits.timeout))" : "\(outcome)"
        lastErrors[call.address] = isExpected ? nil : error + output
        if call.verb == .claim { claimErrors[call.address] = lastErrors[call.address] }
        if !isExpected { return Log.warning(text + output) }
        call.verb == .status ? Log.debug(text) : Log.info(text)
    }
}
