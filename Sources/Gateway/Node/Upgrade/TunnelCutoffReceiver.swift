import Control
import Glibc
import Model
import Posix
import Proxy
import Synchronization

/// Closes the tunnels that stay in the old process of an upgrade when the node's current process reports their backend
/// as lost, and passes its grants on to the workers. This is the other end of `ReplacedProcesses`.
struct TunnelCutoffReceiver {
    private let node: GatewayNode
    private var channel: DescriptorChannel?

    init(_ node: GatewayNode) { self.node = node }

    /// Asks a process that has started to serve to inform this one and all older ones.
    mutating func subscribe(at newProcess: UpgradeSuccessorProcess) {
        let ends = try? DescriptorChannel.pair()
        channel = ends?.near
        var channels = node.dataPlane.replacedProcesses.withLock { $0.running }
        if let ends { channels.append(ends.far) }
        withExtendedLifetime(channels) {
            // A channel that is not passed on closes, which its process notices.
            for channel in channels { _ = newProcess.send(.cutoffChannel, [channel.raw]) }
        }
    }

    /// Carries out the cutoffs that arrive by the deadline. Returns false if no more can arrive.
    @discardableResult
    mutating func receive(until deadline: Instant) -> Bool {
        closeTunnels { $0.takeCutoffs(ofBackendsRemovedFrom: $1, at: .now()) }
        while let result = channel?.receive(until: deadline) {
            if case .timedOut = result { return true }
            let message: UpgradeMessage? =
                if case .datagram(let bytes, _) = result { try? UpgradeMessage(decoding: bytes) } else { nil }
            switch message {
            case .cutoffs(let changes): closeTunnels { schedule, _ in schedule.follow(changes) }
            case .grants(let ends): node.workers.setGrants(ends)
            default:
                channel = nil
                node.workers.setGrants([:])
            }
        }
        sleep(for: deadline - .now())
        return false
    }

    func closeTunnelsToPrimaries() {
        guard closeTunnels({ TunnelClosingSchedule.cutoffsWithoutUpdates($1) }) else { return }
        Log.warning(
            "upgrade: closing this old process's connections to failover upstreams, because the new process has "
                + "stopped, and cannot report a change of primary")
    }

    /// Returns true if there may have been any.
    @discardableResult
    private func closeTunnels(
        _ decide: (inout TunnelClosingSchedule, GatewayConfiguration) -> ReplacedProcesses.Cutoffs
    ) -> Bool {
        let mayHaveTunnels = node.dataPlane.withState { state in
            guard let configuration = state.configuration else { return false }
            let cutoffs = decide(&state.tunnelClosing, configuration)
            return state.markTunnels(cutoffs)
        }
        if mayHaveTunnels { node.workers.closeTunnelsOfLostBackends() }
        return mayHaveTunnels
    }
}
