import Admin
import Model
import Posix
import Proxy
import Raft
import State
import VirtualIP

/// Creates the components that hold this node's virtual addresses and that learn when another node has released its
/// own.
enum VirtualAddressSetup {
    /// Creates the controller that claims and releases virtual addresses with the configured provider. `onChange` is
    /// called from another thread to wake the consensus thread, which drives the controller. `reportProblems` may be
    /// called from any thread.
    static func makeController(
        _ configuration: NodeConfiguration, _ workers: WorkerPool, _ descriptorStore: DescriptorStore?,
        _ loopbackLink: LoopbackPeerLink?, inheriting inherited: VirtualIPGuardUpgradeHandoff?, isUpgrade: Bool,
        onChange: @escaping @Sendable () -> Void, reportProblems: @escaping @Sendable ([VirtualIPProblem]) -> Void
    ) throws(StartupError) -> any VirtualIPController {
        switch configuration.virtualAddress {
        case .none: return VirtualIPClaimDriver(provider: NullVirtualIPProvider())
        case .loopback:
            guard let loopbackLink else { preconditionFailure("the provider loopback always has a link") }
            let provider = LoopbackVirtualIPProvider(listeners: .init(of: workers, loopbackLink))
            return VirtualIPClaimDriver(provider: provider, onProblemsChanged: reportProblems)
        case .exec(var hook):
            hook.limits.toleratesLapses = configuration.adaptsLease
            do throws(VirtualIPError) {
                return try HookVirtualIPController(
                    hook, cluster: configuration.cluster, node: configuration.node.id, name: configuration.node.name,
                    isUpgrade: isUpgrade, onChange: onChange,
                    onProblemsChanged: reportProblems)
            } catch {
                throw StartupError("\(error)")
            }
        case .netlink, .routed:
            guard let target = configuration.virtualAddress.guardTarget else {
                preconditionFailure("both have a guard")
            }
            do throws(VirtualIPError) {
                return try makeNetlinkController(
                    target, descriptorStore, inheriting: inherited, onChange, reportProblems)
            } catch {
                throw StartupError("\(error)")
            }
        }
    }

    /// Starts the link to the other nodes on this machine. Returns nil unless the provider is `loopback`.
    static func makeLoopbackLink(
        _ configuration: NodeConfiguration, key: ReleaseNoticeSigningKey, _ view: SharedClusterStateView,
        _ raft: RaftNode<GatewayRaftApplication>
    ) throws(StartupError) -> LoopbackPeerLink? {
        guard case .loopback = configuration.virtualAddress else { return nil }
        return try StartupError.wrap { () throws(SystemError) in
            try LoopbackPeerLink(key: key) {
                view.current.map { view in
                    LoopbackPeerLink.Cluster(
                        peers: view.lastReports.mapValues(\.report.noticeKey), lease: view.raft.lease)
                }
            } deliver: { event in
                switch event {
                case .leaderDied(let node, let term):
                    raft.handleLeaderRelease(term, by: node, processGone: true)
                    Log.info("vip: the process of node \(node) has ended, and with it its lease of term \(term)")
                case .socketsLost: raft.perform { _ in }
                }
            }
        }
    }

    /// Creates what passes clients' packets to the next holder in a planned move. Returns nil unless the provider is
    /// `routed`.
    static func makeForwarder(
        _ configuration: NodeConfiguration, key: ReleaseNoticeSigningKey, _ view: SharedClusterStateView,
        _ raft: RaftNode<GatewayRaftApplication>, _ ownership: AddressOwnershipDriver
    ) throws(StartupError) -> RoutedPacketForwarder? {
        guard case .routed(let settings) = configuration.virtualAddress else { return nil }
        return try StartupError.wrap { () throws(SystemError) in
            try RoutedPacketForwarder(node: configuration.node.id, key: key, convergenceTime: settings.convergenceTime)
            {
                ownership.ports
            } holder: { address in
                guard let view = view.current else { return nil }
                if view.heldAddresses.contains(address) { return .local }
                let reports = view.lastReports.filter { $0.value.report.heldAddresses.contains(address) }
                // The last report of a dead node may name the address too.
                guard let node = reports.max(by: { $0.value.at < $1.value.at })?.key,
                    view.reachable(at: .now()).contains(node)
                else { return nil }
                return raft.status?.peers.first { $0.id == node }?.resolved.map { .peer($0) }
            }
        }
    }

    /// Creates the controller that adds and removes virtual addresses through netlink. It delegates to a separate guard
    /// process, and falls back to doing the work in this process if the guard cannot start. Only the fallback's errors
    /// are thrown in that case.
    private static func makeNetlinkController(
        _ target: VirtualIPGuardTarget, _ descriptorStore: DescriptorStore?,
        inheriting inherited: VirtualIPGuardUpgradeHandoff?,
        _ onChange: @escaping @Sendable () -> Void, _ reportProblems: @escaping @Sendable ([VirtualIPProblem]) -> Void
    ) throws(VirtualIPError) -> any VirtualIPController {
        if let inherited {
            Log.info("vip: using the guard of the previous process")
            return try GuardVirtualIPController(
                adopting: inherited, target: target, descriptorStore: descriptorStore, onChange: onChange,
                onProblemsChanged: reportProblems
            )
        }
        let claim = try NetworkInterfaceLock(of: target.interface)
        do throws(VirtualIPError) {
            let controller = try GuardVirtualIPController(
                target: target, interfaceLock: claim, descriptorStore: descriptorStore, onChange: onChange,
                onProblemsChanged: reportProblems)
            Log.info("vip: fence: \(controller.fence)")
            return controller
        } catch {
            let provider = try target.makeProvider(fallbackFence: .lease, claim: claim, onChange: onChange)
            Log.warning("vip: fence: \(provider.fence), without a guard: \(error)")
            return VirtualIPClaimDriver(provider: provider, onProblemsChanged: reportProblems)
        }
    }

    /// Opens the socket on which other nodes' guard processes announce that they have released their virtual addresses.
    /// Logs a warning and returns nil on failure, such as a port in use; a failover then has to wait for the old
    /// leader's lease to expire.
    static func makeNoticeListener(
        on address: SocketAddress, inheriting inherited: Int32?, _ view: SharedClusterStateView,
        _ raft: RaftNode<GatewayRaftApplication>, _ migration: ConnectionMigration?, _ network: NetworkMonitor?,
        _ forwarder: RoutedPacketForwarder?
    ) -> ReleaseNoticeListener? {
        do throws(SystemError) {
            let key: @Sendable (NodeID) -> ReleaseNoticeSigningKey? = { node in
                view.current?.lastReports[node]?.report.noticeKey
            }
            let listener = try ReleaseNoticeListener(on: address, inheriting: inherited, key: key) { arrival in
                switch arrival {
                case .notice(let notice, let sender):
                    // This comes first, or the addresses could arrive and their connections be rebuilt from records.
                    if notice.connections > 0, let key = key(notice.node) {
                        migration?.handleOrphanNotice(notice, key: key, by: sender)
                    }
                    switch notice.cause {
                    case .processGone: raft.handleLeaderRelease(notice.term, by: notice.node, processGone: true)
                    case .leaseExpired: raft.handleLeaderRelease(notice.term, by: notice.node, processGone: false)
                    case .borrowerGone: raft.handleBorrowerDeath(notice.node, boot: notice.bootID)
                    case .localLeaseEnded: break
                    case .probe: network?.didReceiveProbe(from: notice.node)
                    }
                    if notice.cause != .probe { raft.perform { $0.didReceiveReleaseNotice(from: notice.node) } }
                case .orphanMessage(let message): migration?.handleOrphanMessage(message)
                case .forwardedPacket(let packet): forwarder?.receive(packet)
                case .raft(let datagram):
                    network?.didReceiveProbe(from: datagram.sender)
                    raft.receiveDatagram(datagram.message, from: datagram.sender)
                }
            }
            if forwarder != nil {
                try? Socket.enlarge(listener.descriptor, .receiving, toHold: RoutedPacketForwarder.socketBufferBytes)
            }
            return listener
        } catch {
            Log.warning("vip: cannot receive messages from other nodes' guards: \(error); \(error.hint)")
            return nil
        }
    }
}
