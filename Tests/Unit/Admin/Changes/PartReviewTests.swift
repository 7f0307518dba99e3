import Admin
import Model
import Posix
import State
import Testing

@Suite struct PartReviewTests {
    private func main(_ route: String = "") -> String {
        """
        { listeners: [{ name: 'web', port: 80 }], routes: [\(route)],
          parts: [{ name: 'shop', hosts: ['shop.test'], backends: ['10.0.0.1'] }] }
        """
    }

    @Test(arguments: [("/.well-known", true), ("/.git", false)])
    func displacingARouteOfAPartIsHarmful(path: String, isHarmful: Bool) throws {
        let part = "{ routes: [{ host: 'shop.test', path: '/.well-known/keys', respond: {} }] }"
        let cluster = try ChangedCluster(["main": main(), "shop": part])
        let difference = try cluster.difference([
            "main": main("{ everyHost: true, path: '\(path)', respond: {} }"), "shop": part,
        ])
        let harms = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
        #expect(harms.contains { $0.contains("loses /.well-known/keys") } == isHarmful)
    }
}
