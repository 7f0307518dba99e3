import Gateway
import Glibc
import Posix
import Raft
import Synchronization
import TLS
import VirtualIP

extension GatewayNode {
    /// The control thread's entry point. Creates the controllers and runs the control loop.
    static func runControl(
        _ configuration: NodeConfiguration, _ seed: SeedConfiguration?, _ events: Mailbox<ControlLoop.Event>,
        _ view: SharedClusterView, _ serving: DataPlaneState, _ workers: WorkerPool, _ prober: HealthProber,
        _ names: DNSResolverThread, _ raft: RaftNode<ClusterHost>, _ mover: AddressMover, _ renewals: SharedRegistrationRenewals,
        _ services: NodeAdminServices,
        _ custody: DescriptorStore?, _ troubles: AddressProblemReporter, _ limits: RateLimitController,
        _ encryptionKeys: EncryptionKeyInbox, isUpgrade: Bool,
        tellWatchers: () -> Void,
        setPeers: @escaping ([SocketAddress]) -> Void
    ) {
        let proposer = Proposer(raft, serving.supplement)
        let keeper = DNSController(names, serving)
        let issuerKeys = IssuerKeyController(workers.tokenKeys)
        let proposals = ProposalController(
            node: configuration, view: view, serving: serving, seed: seed, renewals: renewals, names: keeper,
            issuerKeys: issuerKeys,
            propose: proposer.propose, takeSample: services.liveBoard.takeSample,
            publishInfo: { raft.publish(info: $0) },
            send: { raft.send(note: $0, to: $1) },
            membersBelow: { services.sources(of: view.current, isStale: true).members(below: $0) })
        let addresses = VirtualAddressFilter(node: configuration, view: view, supplement: serving.supplement) {
            addresses, ports in
            custody?.addresses = Set(addresses)
            raft.perform { $0.serve(addresses: addresses, ports: ports) }
        }
        let encryption = EncryptionKeyController(configuration, serving.supplement, encryptionKeys) {
            raft.send(note: $0, to: $1)
        }
        let certificates = CertificateController(
            view: view, supplement: serving.supplement, keys: encryption,
            lookUp: DNSSources(servers: configuration.nameServers).lookUp,
            propose: proposer.propose, wake: { events.post(.perform {}) })
        let control = DataPlaneController(
            node: configuration, view: view, serving: serving, workers: workers, prober: prober, names: keeper,
            issuerKeys: issuerKeys, encryption: encryption,
            neighbours: CachePeerTracker(of: configuration.node.id, secret: serving.supplement.current.cacheSecret) {
                var addresses = [configuration.node.id: raft.listenAddress]
                for peer in raft.status?.peers ?? [] { addresses[peer.id] = addresses[peer.id] ?? peer.resolved }
                return addresses
            }, configureVirtualIP: { addresses.configure($0, ports: $1) },
            adopted: { configuration in
                proposals.replaceBackends(of: configuration)
                certificates.adopt(configuration)
            })
        let scaling = ScalingController(node: configuration, services: services, propose: proposer.propose)
        let members = MembershipController(node: configuration, view: view, raft: raft, mover: mover, setPeers: setPeers)
        let fitness = FitnessController(
            node: configuration, view: view, serving: serving, mover: mover, troubles: troubles,
            succession: SuccessionController(node: configuration, raft: raft, mover: mover)
        ) { nodes in raft.perform { $0.avoid(nodes) } }
        if isUpgrade { control.waitForQuorum() }
        ControlLoop.run(
            events, control, proposer, proposals, members, scaling, addresses, fitness, limits, certificates, services,
            tellWatchers: tellWatchers)
    }
}
