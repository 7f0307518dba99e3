import Gateway
import Posix
import Testing

@Suite struct CachePurgeTests {
    private static let stamp = WallTime(millisecondsSince1970: 7)

    private func purge(_ purge: CachePurge) -> ClusterCommand {
        .purgeCache(CachePurgeChange(purge, author: "anna", at: Self.stamp))
    }

    @Test func nodesCarryOutWhatTheyHaveNotSeen() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.second, author: "anna", at: Self.stamp))
        let purges = [CachePurge.path("/a", host: nil), .path("/", host: "a.org"), .tag("news"), .all]
        for one in purges { #expect(state.apply(purge(one)) == .applied) }
        #expect(state.cachePurges.behind(0) == purges && state.cachePurges.behind(3) == [.all])
        #expect(state.cachePurges.behind(4) == [])
        #expect(state.journal.entries.last?.event.description == "everything purged from the caches by anna")
        #expect(try ClusterState(decoding: state.encoded()) == state)
        for _ in 0..<CachePurgeHistory.Limit.kept { _ = state.apply(purge(.tag("a"))) }
        #expect(state.cachePurges.behind(3) == [.all], "not all are kept")
        #expect(state.cachePurges.behind(4).count == CachePurgeHistory.Limit.kept)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test(arguments: [CachePurge.all, .path("/a", host: "b.org"), .path("/a", host: nil), .tag("a")])
    func commandsAreReadAsTheyWereWritten(one: CachePurge) throws {
        #expect(try ClusterCommand(decoding: purge(one).encoded()) == purge(one) && purge(one).neededLevel == .second)
    }

    @Test(arguments: [
        ("/img/", CachePurge.path("/img", host: nil)), ("/", .path("/", host: nil)),
        ("https://A.org:8443/img", .path("/img", host: "a.org")), ("http://a.org", .path("/", host: "a.org")),
        ("img", nil), ("/a?b", nil), ("https:///a", nil),
    ])
    func pathsCanHaveAHost(text: String, purge: CachePurge?) {
        #expect(CachePurgeDocument(path: text).purge == purge)
    }
}
