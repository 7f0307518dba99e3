import Admin
import Model
import Posix
import State
import Testing

@Suite struct CachePurgeTests {
    private static let timestamp = WallTime(millisecondsSince1970: 7)

    private func purge(_ purge: CachePurgeSelector) -> ClusterStateCommand {
        .purgeCache(CachePurgeChange(purge, author: "anna", at: Self.timestamp))
    }

    @Test func historyReturnsPurgesThatNodeHasMissed() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.second, author: "anna", at: Self.timestamp))
        let purges = [CachePurgeSelector.path("/a", host: nil), .path("/", host: "a.org"), .tag("news"), .all]
        for target in purges { #expect(state.apply(purge(target)) == .applied) }
        #expect(state.cachePurges.since(0) == purges && state.cachePurges.since(3) == [.all])
        #expect(state.cachePurges.since(4) == [])
        #expect(state.journal.entries.last?.event.description == "everything purged from the caches by anna")
        #expect(try ClusterState(decoding: state.encoded()) == state)
        for _ in 0..<CachePurgeHistory.Limit.retained { _ = state.apply(purge(.tag("a"))) }
        #expect(state.cachePurges.since(3) == [.all], "not all are kept")
        #expect(state.cachePurges.since(4).count == CachePurgeHistory.Limit.retained)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test(arguments: [CachePurgeSelector.all, .path("/a", host: "b.org"), .path("/a", host: nil), .tag("a")])
    func commandsRoundTrip(target: CachePurgeSelector) throws {
        #expect(
            try ClusterStateCommand(decoding: purge(target).encoded()) == purge(target)
                && purge(target).requiredLevel == .second)
    }

    @Test(arguments: [
        ("/img/", CachePurgeSelector.path("/img", host: nil)), ("/", .path("/", host: nil)),
        ("https://A.org:8443/img", .path("/img", host: "a.org")), ("http://a.org", .path("/", host: "a.org")),
        ("/img/*", .path("/img", host: nil)), ("/*", .path("/", host: nil)), ("/a#b", .path("/a", host: nil)),
        ("/fit/https://b.org/c", .path("/fit/https://b.org/c", host: nil)),
        ("http://[::1]:8080/d", .path("/d", host: "[::1]")), ("http://a.org./d", .path("/d", host: "a.org")),
        ("/a/?b", .url("/a/?b", host: nil)), ("http://a.org?b", .url("/?b", host: "a.org")),
        ("img", nil), ("https:///a", nil), ("/*.png", nil), ("http://*.a.org/", nil), ("http://u:p@a.org/", nil),
        ("/100%", nil), ("", nil),
    ])
    func pathsCanHaveAHost(text: String, purge: CachePurgeSelector?) {
        #expect((try? CachePurgeDocument(path: text).purge()) == purge)
    }

    @Test(arguments: [CachePurgeDocument(tag: "a b"), .init(tag: "a,b"), .init(exact: true, tag: "a"), .init()])
    func refusesPurgesThatCannotMatch(document: CachePurgeDocument) {
        #expect(throws: CachePurgeDocument.Problem.self) { try document.purge() }
    }

    @Test func exactPurgeNeedsTheThirdLevel() throws {
        let command = purge(try CachePurgeDocument(path: "http://a.org/", exact: true).purge())
        #expect(command == purge(.url("/", host: "a.org")) && command.requiredLevel == .third)
        #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.third, author: "anna", at: Self.timestamp))
        #expect(try state.apply(command) == .applied && ClusterState(decoding: state.encoded()) == state)
    }
}
