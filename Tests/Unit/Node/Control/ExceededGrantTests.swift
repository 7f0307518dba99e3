import Admin
import Configuration
import Model
import Node
import Posix
import State
import Testing

/// A cluster in which an earlier version has stored a part that runs a check program without a grant for it.
@Suite struct ExceededGrantTests {
    private static let part: String =
        "{ upstreams: [{ name: 'db', backends: ['10.1.0.1:80'], health: { type: 'program', name: 'galera' } }] }"

    private let node: TestNode

    init() throws {
        node = try TestNode()
        try node.apply(.configure(Self.main()))
        let change = ConfigurationFilesChange(
            main: nil, parts: [ConfigurationFilesChange.Part(name: "shop", source: Self.part)], backends: [],
            expectedRevision: node.state.revision, author: "eva", message: "", at: WallTime(secondsSince1970: 1))
        try node.apply(.applyFiles(change))
    }

    private static func main(grant: String = "backends: ['10.1.0.0/16']") -> String {
        "{ listeners: [{ name: 'web', port: 80 }], routes: [], parts: [{ name: 'shop', paths: ['/shop'], \(grant) }] }"
    }

    private func propose(_ files: [String: String]) throws -> ConfigurationProposal {
        var upload = ConfigurationUpload(files: ConfigurationFile.stored(files), author: "eva")
        upload.base(on: node.state)
        return try ConfigurationProposal(upload, reusing: nil)
    }

    @Test func statusReportsItUntilTheGrantIsExtended() throws {
        let loader = ServedConfigurationLoader(node.configuration, node.dataPlane)
        var isReported: Bool {
            "\(node.dataPlane.vitals.current.problems)".contains("part shop exceeds its grant")
        }
        #expect(loader.update(node.state)?.configuration.upstreams.first?.health?.probe == .program("galera"))
        try node.apply(.raiseLevel(.fifth, author: "eva", at: WallTime(secondsSince1970: 2)))
        #expect(loader.update(node.state, isAwaited: true)?.configuration.upstreams.first?.health?.probe == .tcp)
        #expect(isReported)
        let proposal = try propose(["main": Self.main(grant: "backends: ['10.1.0.0/16'], programs: ['galera']")])
        try node.apply(proposal.command(at: WallTime(secondsSince1970: 2)))
        #expect(
            loader.update(node.state, isAwaited: true)?.configuration.upstreams.first?.health?.probe
                == .program("galera"))
        #expect(!isReported)
    }

    @Test func onlyNewViolationsBlockAChange() throws {
        _ = try propose(["main": Self.main(grant: "backends: ['10.0.0.0/8']")])
        #expect(throws: AdminError.self) { try propose(["main": Self.main(grant: "backends: ['10.2.0.0/16']")]) }
        #expect(throws: AdminError.self) { try propose(["shop": Self.part]) }
    }
}
