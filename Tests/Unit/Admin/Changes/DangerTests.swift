import Admin
import Model
import Posix
import State
import Testing

private let gatewayFile = """
    { virtualAddresses: ['192.0.2.10', '192.0.2.11'], listeners: [{ name: 'web', port: 80 }],
      routes: [/* ROUTE */
        { host: 'shop.test', upstream: 'app' },
        { host: 'api.test', split: [{ upstream: 'blue', weight: 1 }, { upstream: 'green', weight: 0 }] },
        { host: 'docs.test', files: { root: '/srv/docs' } }],
      upstreams: [
        { name: 'app', backends: ['10.0.0.1:80', '10.0.0.2:80'] },
        { name: 'blue', backends: ['10.0.1.1:80'] },
        { name: 'green', backends: ['10.0.2.1:80'] },
        { name: 'jobs', backends: [], scaling: { requestsPerBackend: 1, minimum: 0, maximum: 2 } },
        { name: 'idle', backends: [] }] }
    """

/// Tells the harms that a script must confirm from those that it is assumed to intend.
@Suite struct DangerTests {
    /// Only the port 80 of backends is open, and the directory `/srv/new` is missing.
    private func review(_ old: String, _ new: String) throws -> ChangeReview {
        try #require(gatewayFile.contains(old))
        let cluster = try ChangedCluster(["main": gatewayFile])
        let difference = try cluster.difference(["main": gatewayFile.replacing(old, with: new)])
        let plan = ProbePlan(difference)
        let backends = plan.backends.map(\.upstream).flatMap { upstream in
            upstream.backends.map(\.address).map {
                ProbeResult("\($0)", of: upstream.name, failure: $0.socketAddress?.port == 80 ? nil : "refused")
            }
        }
        let roots = plan.fileRoots.keys.map { ProbeResult(ProbeResult.subject(ofDirectory: $0), failure: "missing") }
        let report = ProbeReport(results: ["gw1": backends + roots])
        return ChangeReview(of: .configuration(difference, report), at: ChangedCluster.time)
    }

    @Test(arguments: [
        ("10.0.1.1:80", "10.0.1.1:81", "leaves blue without a working backend"),
        ("upstream: 'app'", "upstream: 'idle'", "no working backend"),
        ("'192.0.2.10', ", "", "removes the virtual address"),
        ("'192.0.2.10'", "{ address: '192.0.2.10', needs: ['idle'], exclusive: true }", "no node will hold it"),
        ("/srv/docs", "/srv/new", "/srv/new fails"),
        ("upstream: 'app'", "files: { root: '/srv/new' }", "/srv/new fails"),
    ])
    func breakingWhatServesNeedsConfirmation(old: String, new: String, danger: String) throws {
        let review = try review(old, new)
        #expect(ReviewOptions().objections(to: review).contains { $0.contains(danger) }, "\(review)")
        #expect(review.harms.starts(with: review.dangers) && !ReviewOptions(isConfirmed: true).refuses(review))
    }

    @Test(arguments: [
        ("10.0.0.1:80", "10.0.0.1:81"), ("10.0.2.1:80", "10.0.2.1:81"), ("upstream: 'app'", "upstream: 'jobs'"),
        ("/* ROUTE */", "{ host: 'new.test', files: { root: '/srv/new' } },"),
        ("{ host: 'shop.test', upstream: 'app' },", ""),
    ])
    func otherHarmsStopOnlyAStrictScript(old: String, new: String) throws {
        let review = try review(old, new)
        #expect(review.dangers == [] && ReviewOptions(isStrict: true).refuses(review), "\(review)")
    }

    @Test func aNewPartWithoutAGrantNeedsConfirmation() throws {
        let main = gatewayFile.replacing("routes: [", with: "parts: [{ name: 'shop', hosts: ['a.test'] }], routes: [")
        let difference = try ChangedCluster(["main": main]).difference(["main": main, "extra": "{ routes: [] }"])
        #expect(ChangeReview(of: .configuration(difference, ProbeReport()), at: ChangedCluster.time).dangers.count == 1)
    }
}
