import Admin
import Configuration
import Control
import Model
import Posix
import Proxy
import State
import Testing

/// The replicated state of a cluster whose leader selects backends. Every command and state passes through its encoding.
struct ChangedCluster {
    static let time = WallTime(secondsSince1970: 1000)

    private(set) var state = ClusterState()
    private(set) var configuration = GatewayConfiguration.empty

    init(_ files: [String: String], level: FeatureLevel = .fifth) throws {
        try commit(.raiseLevel(level, author: "eva", at: Self.time))
        try apply(files)
    }

    func difference(_ files: [String: String], restoring revision: ConfigurationRevision? = nil) throws
        -> ConfigurationDifference
    {
        try proposal(files, restoring: revision).difference(
            from: state, reusing: nil, router: StandaloneRouteMatcher.self, at: Self.time)
    }

    mutating func apply(_ files: [String: String], restoring revision: ConfigurationRevision? = nil) throws {
        let proposal = try proposal(files, restoring: revision)
        configuration = proposal.assembled.merged
        try commit(proposal.command(at: Self.time))
    }

    mutating func rollBack(to revision: ConfigurationRevision) throws {
        let files = try #require(state.sources(at: revision, of: nil))
        try apply(files, restoring: revision)
    }

    mutating func set(_ backend: BackendKey, to mode: BackendAdminMode) throws {
        try commit(.setBackendMode(BackendModeChange(backend: backend, mode: mode, author: "eva", at: Self.time)))
    }

    mutating func select(_ backend: BackendKey) throws {
        try commit(.selectBackend(.manual(backend, author: "eva", at: Self.time)))
    }

    mutating func commit(_ command: ClusterStateCommand) throws {
        _ = state.apply(try ClusterStateCommand(decoding: command.encoded()))
        var selector = FailoverSelector()
        selector.adopt(configuration)
        _ = state.apply(.selectBackend(.automatic(selector.replacements(in: state, isLeader: true), at: Self.time)))
        state = try ClusterState(decoding: state.encoded())
    }

    private func proposal(_ files: [String: String], restoring revision: ConfigurationRevision? = nil) throws
        -> ConfigurationProposal
    {
        var upload = ConfigurationUpload(files: ConfigurationFile.stored(files), author: "eva")
        (upload.prunes, upload.restoredRevision) = (true, revision)
        upload.base(on: state)
        return try ConfigurationProposal(upload, reusing: nil)
    }
}
