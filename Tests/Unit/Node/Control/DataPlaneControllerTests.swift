import Admin
import Configuration
import Control
import Glibc
import Model
import Node
import Posix
import Proxy
import State
import TLS
import Testing

/// The controller with real workers. Its configurations have neither backends nor DNS names, so it sends nothing.
private final class RunningDataPlane {
    struct Table: Equatable {
        var keys: [String]
        /// Whether the listener was already open when the table was published.
        var isListening: Bool
    }

    let node: TestNode
    private(set) var controller: DataPlaneController!
    private let workers: WorkerPool
    private let prober: HealthProber
    private let names: DNSResolverThread
    private var tables: [Table] = []

    init(_ node: TestNode) throws {
        let (configuration, state) = (node.configuration, node.dataPlane)
        self.node = node
        workers = try WorkerPool(DataPlaneOptions(engine: .epoll), table: state.emptyTable())
        prober = try HealthProber(seed: 1) { _ in }
        names = try DNSResolverThread(DNSConfigurationSources(servers: [node.address])) {}
        controller = DataPlaneController(
            node: configuration, view: node.shared, dataPlane: state, workers: workers, prober: prober,
            names: DNSController(names, state),
            kubernetes: KubernetesController(configuration, state.vitals) {},
            issuerKeys: JWTIssuerKeyController(workers.tokenKeys),
            encryption: EncryptionKeyController(
                configuration, configPath: "node.json5", state, EncryptionKeyInbox(), propose: { _, _, _ in },
                send: { _, _ in }),
            cachePeers: CachePeerTracker(of: configuration.node.id) { [:] },
            publishTable: { [unowned self] table in
                let keys = table.consumers.consumers.entries["anna"]?.keys.map(\.id) ?? []
                tables.append(Table(keys: keys, isListening: node.address.acceptsConnections))
                workers.publish(table)
            }, configureVirtualIP: { _, _ in }, onConfigurationAdopted: { _ in })
    }

    deinit {
        workers.stop()
        prober.stop()
        names.stop()
    }

    /// Returns the tables that were published since the last call.
    func update() -> [Table] {
        // The controller postpones a revision that follows the previous one more closely.
        sleep(for: ServedConfigurationLoader.minParseInterval)
        controller.update()
        defer { tables = [] }
        return tables
    }
}

@Suite struct DataPlaneControllerTests {
    enum Change: CaseIterable { case configuration, secret, stickySecret, certificateFiles, everything }

    private let node: TestNode
    private let plane: RunningDataPlane
    private let sealingKey = SealingKey.random()
    private let key = StoredAPIKey(.random(), at: .now())

    init() throws {
        node = try TestNode()
        var keyFile = EncryptionKeyFile(path: node.configuration.encryptionKeyPath)
        try keyFile.add(sealingKey)
        plane = try RunningDataPlane(node)
        try node.apply(
            .raiseLevel(.third, author: "eva", at: .now()),
            .changeSecrets(SecretChange(.activateKey(sealingKey.id), author: "eva", at: .now())), setSecret("first"),
            consumer(.put(groups: [])), consumer(.addKey(key)), configure(header: "X-First"))
    }

    private func consumer(_ change: APIConsumerChange.Change) -> ClusterStateCommand {
        .changeConsumer(APIConsumerChange(name: "anna", change, author: "eva", at: .now()))
    }

    private func setSecret(_ value: String) throws -> ClusterStateCommand {
        let sealed = try sealingKey.seal(Array(value.utf8), for: StoredSecret.sealingContext("token"))
        return .changeSecrets(SecretChange(.setSecret("token", sealed), author: "eva", at: .now()))
    }

    private func configure(header: String) throws -> ClusterStateCommand {
        try .configure(
            #"""
            { listeners: [{ name: "web", port: 8080 }], upstreams: [{ name: "app", backends: [] }],
              routes: [{ path: "/", upstream: "app", auth: ["key"], requestHeaders: { set: { "\#(header)": "${secret:token}" } } }] }
            """#)
    }

    private func make(_ change: Change) throws {
        switch change {
        case .configuration: try node.apply(configure(header: "X-Second"))
        case .secret: try node.apply(setSecret("second"))
        case .stickySecret: try node.apply(.setStickySecret("sticky", at: .now()))
        case .certificateFiles: plane.controller.reloadCertificates(acceptsRegressions: true)
        case .everything: for other in Change.allCases.dropLast() { try make(other) }
        }
    }

    @Test func firstTableIsPublishedBeforeTheListenerOpens() {
        #expect(plane.update() == [.init(keys: [key.id], isListening: false)])
        #expect(node.address.acceptsConnections)
        #expect(node.problems == [])
    }

    @Test(arguments: Change.allCases) func oneUpdatePublishesOneTable(change: Change) throws {
        _ = plane.update()
        try make(change)
        #expect(plane.update().count == 1)
        #expect(plane.update() == [])
    }

    @Test(arguments: Change.allCases) func revokedKeyNeverMeetsANewerTable(change: Change) throws {
        _ = plane.update()
        try node.apply(consumer(.removeKey(id: key.id)))
        try make(change)
        #expect(plane.update().map(\.keys) == [[]])
    }

    @Test func entryThatDoesNotAffectRoutingPublishesNoTable() throws {
        _ = plane.update()
        try node.apply(.purgeCache(CachePurgeChange(.all, author: "eva", at: .now())))
        #expect(plane.update() == [])
    }

    @Test func servedConfigurationIsSavedAsTheLastKnownOne() {
        _ = plane.update()
        #expect(LastKnownConfiguration(dataDirectory: node.directory).load() == node.state.configuration?.source)
    }
}

@Suite struct NodeCertificateRetryTests {
    /// A load can fail for lack of a thread or descriptor, which no change of the files reveals. A write to a mapped page
    /// that is already dirty imitates that, because it leaves the file's times as they are.
    @Test func aFailedLoadIsRetriedAlthoughNoFileHasChanged() throws {
        let node = try TestNode()
        let files = NodeCertificateFiles(
            authority: "\(node.directory)/ca.crt", certificate: "\(node.directory)/gw1.crt",
            key: "\(node.directory)/gw1.key")
        let authority = try CertificateAuthority.generate(name: "ca", days: 99).authority
        let (certificate, key) = try authority.issue(for: node.configuration.certificateName, hosts: [], days: 99)
        try replaceFile(files.authority, with: authority.certificate.pem)
        try replaceFile(files.certificate, with: certificate.pem)
        try replaceFile(files.key, with: key.pem)
        node.configuration.certificate = files
        try node.apply(.configure(GatewayConfiguration.source()))

        let descriptor = open(files.certificate, O_RDWR | O_CLOEXEC)
        defer { close(descriptor) }
        let page: UnsafeMutableRawPointer = mmap(nil, 1, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0)
        try #require(Int(bitPattern: page) != -1)
        defer { munmap(page, 1) }

        page.storeBytes(of: UInt8(ascii: "x"), as: UInt8.self)
        let plane = try RunningDataPlane(node)
        let subject = "certificate of nodeCertificate: \(files.certificate)"
        _ = plane.update()
        try #require(node.problems.contains(subject))
        page.storeBytes(of: UInt8(ascii: "-"), as: UInt8.self)
        let deadline = Instant.now() + .seconds(20)
        while node.problems.contains(subject), Instant.now() < deadline { _ = plane.update() }
        #expect(!node.problems.contains(subject))
    }
}
