import Control
import HTTP
import Model
import Posix
import Raft
import State
import Testing

/// Tests the ACME core against the habits of real certificate authorities.
@Suite struct ACMEManagerTests {
    private typealias Server = SimulatedACMEServer
    private typealias Cluster = SimulatedACMECluster

    private func cluster(_ names: String..., settings: (inout ACMESettings) -> Void = { _ in })
        -> Cluster
    {
        Cluster(names.map { Cluster.name($0, settings) })
    }

    @Test func stuckNamesAreReportedAndHoldUpNoOther() throws {
        let cluster = cluster("error.test", "silent.test", "good.test")
        cluster.server.misbehavior = { request in
            guard ["authorization", "challenge"].contains(request.resource), request.name != "good.test" else {
                return nil
            }
            let error = request.name == "error.test" ? Server.problem("connection", "unreachable") : nil
            return Server.reply(200, Server.authorization(request.orderNumber, 0, "pending", error: error))
        }
        cluster.server.isPublished = { [unowned cluster] in cluster.certificates.challenges[$0]?.token == $1 }
        try cluster.run(seconds: 150)
        #expect(cluster.certificates.entries["good.test"] != nil && cluster.server.failedValidations == 0)
        #expect(cluster.certificates.failures["error.test"]?.reason.hasSuffix("unreachable") == true)
        #expect(cluster.server.orders.count == 3 && cluster.server.accountCount == 1)
    }

    @Test func validationWaitsForEachNodeOfARollingRestart() throws {
        let cluster = cluster("a.test")
        cluster.server.isPublished = { [unowned cluster] _, _ in cluster.unreachableNode == nil }
        for node in [NodeID(1), NodeID(2)] {
            cluster.unreachableNode = node
            try cluster.run(seconds: 2)
            #expect(cluster.certificates.challenges["a.test"] != nil)
        }
        cluster.unreachableNode = nil
        try cluster.run(seconds: 30)
        #expect(cluster.certificates.entries["a.test"] != nil && cluster.server.failedValidations == 0)
    }

    @Test func orderThatEndsInvalidIsAFailureWithAPause() throws {
        let cluster = cluster("a.test")
        cluster.server.misbehavior = { $0.resource == "finalize" ? Server.reply(200, Server.order(0, "invalid")) : nil }
        try cluster.run(seconds: 280)
        #expect(cluster.server.orders.count == 1 && cluster.certificates.failures["a.test"]?.count == 1)
    }

    @Test func lifetimeCountsFromArrival() throws {
        let cluster = cluster("a.test")
        cluster.server.validity = { _ in (-3600, 900) }
        try cluster.run(seconds: 560)
        #expect(cluster.server.orders.count == 1 && cluster.warnings.count == 1)
        try cluster.run(seconds: 120)
        #expect(cluster.server.orders.count == 2)
    }

    @Test func failedDownloadCostsNoSecondOrder() throws {
        let cluster = cluster("a.test", "b.test")
        cluster.server.misbehavior = {
            $0.resource == "certificate" && $0.name == "a.test" ? Server.reply(502, "") : nil
        }
        try cluster.run(seconds: 45)
        #expect(cluster.certificates.entries.map(\.key) == ["b.test"])
        cluster.server.misbehavior = { _ in nil }
        cluster.restart()
        try cluster.run(seconds: 120)
        #expect(cluster.certificates.entries.count == 2 && cluster.server.orders.count == 2)
    }

    @Test func hourlyLimitSurvivesARestart() throws {
        let cluster = cluster("a.test", "b.test", "c.test", "d.test") { $0.ordersPerHour = 3 }
        try cluster.run(seconds: 100)
        cluster.restart()
        try cluster.run(seconds: 3400)
        #expect(cluster.server.orders.count == 3 && cluster.problems.map(\.subject) == ["ACME: orders per hour"])
        try cluster.run(seconds: 300)
        #expect(cluster.certificates.entries.count == 4 && cluster.problems.isEmpty)
    }

    @Test func limitOnOneDomainHoldsUpNeitherOtherDomainsNorRenewals() throws {
        let cluster = cluster("old.big.test")
        cluster.server.validity = { _ in (0, 300) }
        try cluster.run(seconds: 190)
        let refusal = Server.reply(429, Server.problem("rateLimited"), [("Retry-After", "12120")])
        cluster.server.misbehavior = { request in
            request.resource == "new-order" && request.payload?.identifiers?[0]["value"]?.hasPrefix("n") == true
                ? refusal : nil
        }
        let names = (0..<200).map { "n\($0).big.test" } + ["old.big.test", "shop.other.test"]
        cluster.configure(names.map { Cluster.name($0) })
        try cluster.run(seconds: 20)
        #expect(cluster.problems.contains { $0.summary.hasPrefix("first orders for big.test") })
        try cluster.run(seconds: 20)
        #expect(cluster.server.orders.map(\.names[0]).sorted() == ["old.big.test", "old.big.test", "shop.other.test"])
        #expect(cluster.server.count("new-order") < 40)
    }

    @Test func refusedNonceIsRequestedAgain() throws {
        let cluster = cluster("a.test")
        var refusals = [Server.Reply.success(HTTPClientResponse(status: 503, fields: [("Retry-After", "1")], body: []))]
        let directory =
            #"{"newNonce":"https://ca.test/nonce","newAccount":"https://ca.test/new-account","newOrder":"https://ca.test/new-order"}"#
        cluster.server.misbehavior = { request in
            switch request.resource {
            case "directory": .success(HTTPClientResponse(status: 200, fields: [], body: Array(directory.utf8)))
            case "nonce": refusals.popLast() ?? Server.reply(200, "")
            case _: nil
            }
        }
        try cluster.run(seconds: 20)
        #expect(refusals.isEmpty && cluster.failureCount == 0 && cluster.certificates.entries.count == 1)
    }

    @Test(arguments: [("a.b.shop.org", "shop.org"), ("*.shop.co.uk", "shop.co.uk"), ("a.shop.de", "shop.de")])
    func estimatesTheRegisteredDomain(name: String, domain: String) {
        #expect(Cluster.name(name).registeredDomain == domain)
    }

    @Test func refusedRegistrationPausesAllNamesUntilTheDate() throws {
        let cluster = cluster("a.test", "b.test", "c.test")
        let refusal = Server.reply(
            429, Server.problem("rateLimited"), [("Retry-After", "Tue, 01 Jan 2030 00:20:00 GMT")])
        cluster.server.misbehavior = { $0.resource == "new-account" ? refusal : nil }
        try cluster.run(seconds: 1150)
        #expect(cluster.server.count("new-account") == 1 && cluster.problems.count == 1)
        cluster.server.misbehavior = { _ in nil }
        try cluster.run(seconds: 150)
        #expect(cluster.certificates.entries.count == 3 && cluster.problems.isEmpty)
    }

    @Test func accountFollowsItsSettingsAndIsReplacedIfRefused() throws {
        func names(_ count: Int, _ email: String, _ id: String) -> [ACMEManagedName] {
            (0..<count).map {
                Cluster.name("n\($0).test") { ($0.email, $0.externalAccount) = (email, .init(id: id, key: "/k")) }
            }
        }
        let cluster = Cluster(names(1, "old@a.test", "k1"))
        let server = cluster.server
        try cluster.run(seconds: 20)
        cluster.configure(names(2, "new@a.test", "k1"))
        try cluster.run(seconds: 20)
        #expect(
            server.accountCount == 1
                && server.requests.contains { $0.request.payload?.contact == ["mailto:new@a.test"] })
        server.misbehavior = {
            $0.account?.hasSuffix("/1") == true ? Server.reply(403, Server.problem("unauthorized")) : nil
        }
        cluster.configure(names(5, "new@a.test", "k1"))
        try cluster.run(seconds: 40)
        #expect(server.accountCount == 2 && cluster.certificates.entries.count == 5 && cluster.failureCount == 0)
        cluster.configure(names(6, "new@a.test", "k2"))
        cluster.restart()
        try cluster.run(seconds: 20)
        #expect(server.accountCount == 3 && cluster.certificates.entries.count == 6)
    }

    @Test func linksInErrorsStayWhole() throws {
        let link = "https://ca.test/unpause?jwt=" + String(repeating: "x", count: 300)
        let detail = String(repeating: "word ", count: 500) + link
        let cluster = cluster("a.test")
        let problem = #"{"type":"x","detail":"\#(detail)","instance":"https://ca.test/agree"}"#
        cluster.server.misbehavior = { $0.resource == "new-order" ? Server.reply(403, problem) : nil }
        try cluster.run(seconds: 10)
        #expect(cluster.certificates.failures["a.test"]?.reason.hasSuffix("\(link) https://ca.test/agree") == true)
    }

    @Test func followsRedirectsOfTheDirectoryOnlyToHTTPS() throws {
        for (location, works) in [
            ("/moved", true), ("moved", true), ("http://ca.test/moved", false), ("/directory", false),
        ] {
            let cluster = cluster("a.test")
            cluster.server.misbehavior = {
                $0.resource == "directory" ? Server.reply(308, "", [("Location", location)]) : nil
            }
            try cluster.run(seconds: 10)
            #expect(cluster.certificates.entries.isEmpty != works && cluster.certificates.failures.isEmpty == works)
        }
    }

    @Test func ordersWithTheProfileAndAgainIfItChanges() throws {
        let cluster = cluster("a.test") { $0.profile = "classic" }
        for profile in ["short", "other"] {
            try cluster.run(seconds: 100)
            cluster.configure([Cluster.name("a.test") { $0.profile = profile }])
        }
        try cluster.run(seconds: 100)
        #expect(cluster.server.orders.map(\.payload.profile) == ["classic", "short"])
        #expect(
            cluster.certificates.failures["a.test"]?.reason
                == "the ACME server has no profile other, only classic, short")
    }

    @Test func renewsInTheSuggestedWindowButNotAgainAndAgain() throws {
        let cluster = cluster("a.test")
        cluster.server.window = ("2030-03-01T00:00:00Z", "2030-03-02T00:00:00Z")
        try cluster.run(seconds: 100)
        cluster.server.window = ("2030-01-01T01:20:00.5+01:00", "2030-01-01T00:21:00Z")
        try cluster.run(seconds: 1050)
        #expect(cluster.server.orders.count == 1)
        let suggestion = cluster.certificates.entries["a.test"]?.suggestedRenewalSeconds
        #expect(suggestion.map { ($0 - Cluster.epoch.secondsSince1970) / 60 } == 20)
        try cluster.run(seconds: 2000)
        #expect(cluster.server.orders.map(\.payload.replaces) == [nil, "AQID.AIAAAA"])
        #expect(cluster.server.count("renewal") < 10)
    }

    @Test func renewsAtAServerThatFailsOnReplaces() throws {
        let cluster = cluster("a.test")
        cluster.server.window = ("2030-01-01T00:05:00Z", "2030-01-01T00:06:00Z")
        cluster.server.misbehavior = {
            $0.payload?.replaces == nil ? nil : Server.reply(500, Server.problem("serverInternal"))
        }
        try cluster.run(seconds: 700)
        #expect(cluster.server.orders.count == 2 && cluster.failureCount == 1)
    }

    @Test func emptyErrorOfAChallengeGivesNoMadeUpReason() throws {
        let cluster = cluster("a.test")
        cluster.server.misbehavior = {
            $0.resource == "authorization" ? Server.reply(200, Server.authorization(0, 0, "invalid", error: "{}")) : nil
        }
        try cluster.run(seconds: 10)
        #expect(cluster.certificates.failures["a.test"]?.reason.hasSuffix("name: no reason given") == true)
    }

    @Test func slowRecordIsLoggedAndCorrectedSettingsApplyAtOnce() throws {
        let cluster = cluster("a.test") { $0.dns = DNSChallengeSettings(.hook) }
        cluster.dnsFailure = { if case .checkPropagation = $0 { "ns2 lacks it" } else { nil } }
        try cluster.run(seconds: 100)
        #expect(cluster.warnings == ["still waiting for the TXT record of a.test: ns2 lacks it"])
        cluster.configure([Cluster.name("a.test") { $0.dns = DNSChallengeSettings(.hook, timeout: .seconds(60)) }])
        try cluster.run(seconds: 20)
        #expect(cluster.certificates.failures["a.test"]?.reason.hasSuffix("ns2 lacks it") == true)
    }

    @Test func nextLeaderFinishesAWildcardAndRemovesItsRecords() throws {
        var wildcard = Cluster.name("*.a.test") { $0.dns = DNSChallengeSettings(.hook) }
        wildcard.includesApex = true
        let cluster = Cluster([wildcard])
        cluster.server.isPublished = { [unowned cluster] _, _ in cluster.zone.count == 2 }
        try cluster.run(seconds: 60) { cluster.zone.count == 2 }
        cluster.restart()
        cluster.dnsFailure = { if case .remove = $0 { "refused" } else { nil } }
        try cluster.run(seconds: 30)
        #expect(
            cluster.server.orders.map(\.names) == [["*.a.test", "a.test"]] && cluster.certificates.entries.count == 1)
        #expect(cluster.problems.map(\.subject) == ["ACME: TXT records"])
        cluster.dnsFailure = { _ in nil }
        cluster.configure([])
        try cluster.run(seconds: 120)
        #expect(cluster.zone.isEmpty && cluster.certificates.dnsRecords.isEmpty && cluster.problems.isEmpty)
    }

    @Test func namesBeyondTheLimitAreAProblem() throws {
        let cluster = Cluster((0...5000).map { Cluster.name("n\($0).test") })
        try cluster.run(seconds: 10) { !cluster.server.requests.isEmpty }
        #expect(cluster.problems.map(\.summary) == ["only the first 5000 names get certificates"])
    }

    @Test func challengesShareRebuildsOfTheRoutingTable() {
        let (first, second) = (
            ACMEChallenge(kind: .http, token: "a", keyAuthorization: "a.k"),
            ACMEChallenge(kind: .http, token: "b", keyAuthorization: "b.k")
        )
        var routes = ACMEChallengeRoutes()
        func rebuilds(_ challenges: [ACMEChallenge], atMilliseconds time: UInt64) -> Bool {
            routes.update(challenges, at: Instant.zero + .milliseconds(time))
        }
        #expect(rebuilds([first], atMilliseconds: 0))
        routes.noteRebuilt(at: Instant.zero + .milliseconds(100))
        #expect(!rebuilds([first, second], atMilliseconds: 400) && !routes.isComplete)
        #expect(rebuilds([first, second], atMilliseconds: 500) && routes.isComplete)
        #expect(!rebuilds([], atMilliseconds: 600) && rebuilds([], atMilliseconds: 5500) && routes.served.isEmpty)
    }
}
