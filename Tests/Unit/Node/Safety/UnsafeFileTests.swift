import Admin
import Configuration
import Model
import Node
import Posix
import State
import Testing

/// A cluster in which an earlier version has stored a main file with an unsafe provider, and an unsafe part.
@Suite struct UnsafeFileTests {
    private static let sticky = "{ name: 'app', backends: ['10.0.0.1:80'], sticky: { cookie: 'PHPSESSID' } }"
    private static let part = "{ routes: [{ host: 'shop.test', upstream: 'app' }], upstreams: [\(sticky)] }"

    private let node: TestNode

    init() throws {
        node = try TestNode()
        try node.apply(.raiseLevel(.sixth, author: "eva", at: .now()))
        try store(["main": Self.main(), "shop": Self.part])
    }

    private static func main(providers: [String] = ["id"], listener: String = "") -> String {
        let providers = providers.map { "{ name: '\($0)', type: 'jwt', keys: '/keys' }" }.joined(separator: ",\n")
        return "{ listeners: [{ name: 'web', port: 80 }, \(listener)], routes: [], authProviders: [\(providers)] }"
    }

    private func propose(_ files: [ConfigurationFile]) throws -> ConfigurationProposal {
        var upload = ConfigurationUpload(files: files, author: "eva")
        upload.base(on: node.state)
        return try ConfigurationProposal(upload, reusing: nil)
    }

    private func store(_ files: [String: String]) throws {
        try node.apply(propose(ConfigurationFile.stored(files)).command(at: .now()))
    }

    private func judge(_ name: String, _ source: String, isNew: Bool = true) throws -> (added: [String], kept: Int) {
        let file = ConfigurationFile(name: name, source: source, displayName: name, isNew: isNew)
        let (added, kept) = try propose([file]).unsafeSettings(reusing: nil, on: node.configuration)
        return (added.map { "\($0.file):\($0.line)" }, kept.count)
    }

    @Test func onlyWhatAChangeAddsIsRefused() throws {
        #expect(try judge("main", "// Moved.\n" + Self.main()) == ([], 2))
        #expect(try judge("main", Self.main(providers: ["other", "id"])) == (["main:1"], 2))
        #expect(try judge("main", Self.main(providers: [])) == ([], 1))
        #expect(try judge("wiki", "{ routes: [{ host: 'wiki.test', respond: {} }] }") == ([], 0))
        #expect(try judge("wiki", Self.part) == (["wiki:1"], 0))
    }

    @Test func aFurtherRouteWithAnUnsafeProviderIsRefused() throws {
        let main = Self.main().replacing("routes: []", with: "routes: [{ path: '/', respond: {}, auth: ['id'] }]")
        #expect(try judge("main", main).added == ["main:1"])
    }

    @Test func aMainFileMayNotMakeAPartUnsafe() throws {
        let clients = "clientCertificates: { authority: '/ca', mode: 'required' }"
        let listener = "{ name: 'https', port: 443, tls: { certificates: ['site'], \(clients) } }"
        #expect(try judge("main", Self.main(listener: listener)).added == ["part shop:1"])
    }

    @Test func aRollbackIsNeverRefused() throws {
        #expect(try judge("main", Self.main(providers: ["other", "id"]), isNew: false) == ([], 3))
    }

    @Test func theFilesAreServedAndReportedUntilTheyAreCorrected() throws {
        let loader = ServedConfigurationLoader(node.configuration, node.dataPlane)
        var reported: [String] {
            node.dataPlane.vitals.current.problems.all.map { "\($0.subject): \($0.severity)" }.sorted()
        }
        #expect(loader.update(node.state)?.configuration.routes.count == 1)
        loader.adopt(isUpgrading: true)
        #expect(reported == ["unsafe main: warning", "unsafe shop: warning"])
        loader.adopt(isUpgrading: false)
        #expect(reported == ["unsafe main: degraded", "unsafe shop: degraded"])
        try store(["main": Self.main(providers: [])])
        _ = loader.update(node.state, isAwaited: true)
        #expect(reported == ["unsafe shop: degraded"])
    }

    @Test func anUnsafeSeedDoesNotKeepANodeFromStarting() throws {
        try node.write(Self.main(), to: "gateway.json5")
        let seed = try SeedConfiguration(path: "\(node.directory)/gateway.json5", for: node.configuration)
        #expect(seed.unsafeSetting?.path == "authProviders[0]")
    }
}
