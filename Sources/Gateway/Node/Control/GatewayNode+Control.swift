import Admin
import Control
import Glibc
import Model
import Posix
import Proxy
import Raft
import Synchronization
import TLS
import VirtualIP

extension GatewayNode {
    /// The control thread's entry point. Creates the controllers and runs the control loop.
    static func runControl(
        _ configuration: NodeConfiguration, _ seed: SeedConfiguration?, _ events: Mailbox<ControlLoop.Event>,
        _ view: SharedClusterStateView, _ dataPlane: DataPlaneState, _ workers: WorkerPool, _ prober: HealthProber,
        _ names: DNSResolverThread, _ raft: RaftNode<GatewayRaftApplication>, _ mover: VirtualIPMover,
        _ renewals: SharedRegistrationRenewals,
        _ services: NodeAdminServices,
        _ descriptorStore: DescriptorStore?, _ addressProblems: VirtualIPProblemReporter, _ limits: RateLimitController,
        _ encryptionKeys: EncryptionKeyInbox, configPath: String, isUpgrade: Bool,
        adminCertificate: ReloadableServerCertificate?, notifyWatchers: () -> Void,
        setPeers: @escaping ([SocketAddress]) -> Void
    ) {
        let proposer = AutomaticProposalSubmitter(raft, dataPlane.reportExtension)
        let dnsController = DNSController(names, dataPlane)
        let kubernetes = KubernetesController(configuration, dataPlane.reportExtension) { events.post(.perform {}) }
        let issuerKeys = JWTIssuerKeyController(workers.tokenKeys)
        let proposals = AutomaticProposalController(
            node: configuration, view: view, dataPlane: dataPlane, seed: seed, renewals: renewals, names: dnsController,
            kubernetes: kubernetes,
            issuerKeys: issuerKeys,
            propose: proposer.propose, takeSample: services.liveStats.takeSample,
            publishInfo: { raft.publish(info: $0) },
            send: { raft.send(peerMessage: $0, to: $1) },
            membersBelow: { services.sources(of: view.current, isStale: true).members(below: $0) })
        let addresses = VirtualIPMemberConflictFilter(
            node: configuration, view: view, reportExtension: dataPlane.reportExtension
        ) {
            addresses, ports in
            descriptorStore?.addresses = Set(addresses)
            raft.perform { $0.serve(addresses: addresses, ports: ports) }
        }
        let encryption = EncryptionKeyController(
            configuration, configPath: configPath, dataPlane, encryptionKeys, propose: proposer.propose,
            send: { raft.send(peerMessage: $0, to: $1) })
        let certificates = ACMECertificateController(
            view: view, reportExtension: dataPlane.reportExtension, keys: encryption,
            tasks: ACMETaskRunner(configuration) { events.post(.perform {}) }, propose: proposer.propose)
        let anycast = AnycastController(node: configuration, view: view, dataPlane: dataPlane, mover: mover)
        let control = DataPlaneController(
            node: configuration, view: view, dataPlane: dataPlane, workers: workers, prober: prober,
            names: dnsController, kubernetes: kubernetes,
            issuerKeys: issuerKeys, encryption: encryption,
            cachePeers: CachePeerTracker(of: configuration.node.id) {
                var addresses: [NodeID: SocketAddress] = [:]
                for peer in raft.status?.peers ?? [] { addresses[peer.id] = addresses[peer.id] ?? peer.resolved }
                return addresses
            }, configureVirtualIP: { addresses.configure($0, ports: $1) },
            onConfigurationAdopted: { configuration in
                proposals.replaceBackends(of: configuration)
                certificates.adopt(configuration)
                anycast.adopt(configuration)
                raft.perform { [policy = configuration.withoutQuorum] in $0.loneHolder.adopt(policy) }
            })
        let scaling = ScalingController(node: configuration, services: services, propose: proposer.propose)
        let members = MembershipController(
            node: configuration, view: view, raft: raft, mover: mover, setPeers: setPeers)
        let fitness = NodeFitnessController(
            node: configuration, view: view, dataPlane: dataPlane, mover: mover, addressProblems: addressProblems,
            succession: LeaderEligibilityController(node: configuration, raft: raft, mover: mover),
            anycast: anycast
        ) { nodes in raft.perform { $0.avoid(nodes) } }
        if isUpgrade { control.waitForQuorum() }
        ControlLoop.run(
            events, control, proposer, proposals, members, TrustController(services, proposer),
            RollbackController(services, configPath: configPath), scaling, addresses, fitness, limits, certificates,
            services,
            access: AdminAccessController(services, certificate: adminCertificate), notifyWatchers: notifyWatchers)
    }
}
