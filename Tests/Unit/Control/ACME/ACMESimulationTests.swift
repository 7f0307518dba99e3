import Glibc
import HTTP
import Model
import Posix
import State
import Testing

/// Gives the ACME core random statuses, errors, delays, lost proposals, leader changes and clock jumps.
@Suite struct ACMESimulationTests {
    private typealias Server = SimulatedACMEServer

    private static let seeds = 0..<(getenv("GWNODE_ACME_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? defaultSeeds)
    private static let defaultSeeds: UInt64 = isOptimizedBuild ? 4 : 2
    private static let ordersPerHour = 30
    private static let statuses = "pending ready processing valid invalid deactivated expired revoked unheard-of".split(
        separator: " ")
    private static let nameErrors = """
        alreadyRevoked badCSR badNonce badPublicKey badRevocationReason badSignatureAlgorithm caa compound connection dns \
        incorrectResponse invalidContact malformed orderNotReady rateLimited rejectedIdentifier serverInternal tls \
        unauthorized unsupportedContact unsupportedIdentifier userActionRequired alreadyReplaced
        """.split(separator: " ")
    private static let delays = ["0", "1", "45", "900", "-5", "soon", "Tue, 01 Jan 2030 00:40:00 GMT"]

    /// - Parameter isAboutAccount: Whether the server may also report errors that concern the whole account.
    private static func randomReply(to request: Server.Request, isAboutAccount: Bool, _ random: inout RandomSource)
        -> Server.Reply
    {
        let errors = nameErrors + (isAboutAccount ? ["accountDoesNotExist", "externalAccountRequired"] : [])
        let detail = String(repeating: "long ", count: random.below(4) == 0 ? 900 : 1)
        let problem = Server.problem(String(errors.randomElement(using: &random)!), detail)
        let status = String(statuses.randomElement(using: &random)!)
        let fields: [HTTPClientRequest.Field] =
            random.below(2) == 0 ? [] : [("Retry-After", delays.randomElement(using: &random)!)]
        switch random.below(10) {
        case 0: return .failure(.timedOut(after: .seconds(30)))
        case 1:
            return Server.reply(
                [200, 302, 404, 502].randomElement(using: &random)!, "<html>", [("Location", Server.directory)])
        case 2:
            return .success(
                HTTPClientResponse(
                    status: 200, fields: [("Location", "https://ca.test/" + detail.replacing(" ", with: "/"))],
                    body: Array(Server.order(0, status).utf8)))
        case 3, 4, 5:
            return Server.reply(
                [400, 401, 403, 404, 409, 429, 500, 503].randomElement(using: &random)!, problem, fields)
        default:
            let isAuthorization = request.resource == "authorization"
            let error = random.below(2) == 0 ? problem : nil
            let body =
                isAuthorization
                ? Server.authorization(request.orderNumber, 0, status, error: error)
                : Server.order(request.orderNumber, status)
            return Server.reply(200, body, fields)
        }
    }

    @Test(arguments: seeds)
    func boundsRequestsAndKeepsNamesIndependent(seed: UInt64) throws {
        var random = RandomSource(seed: seed)
        let names = ["bad0", "bad1", "bad2", "bad3", "good0", "good1"].enumerated().map { index, label in
            SimulatedACMECluster.name("\(label).test") {
                $0.ordersPerHour = Self.ordersPerHour
                if seed % 2 == 0, index % 2 == 0 { $0.dns = DNSChallengeSettings(.hook, timeout: .seconds(20)) }
            }
        }
        let cluster = SimulatedACMECluster(names)
        let server = cluster.server
        server.window = ("2030-03-01T00:00:00Z", "2030-03-02T00:00:00Z")
        cluster.losesProposal = { random.below(20) == 0 }

        // First, some names meet a habit: the same odd reply to every request of one kind.
        var habits: [String: Server.Reply] = [:]
        let resources = ["new-order", "order", "authorization", "challenge", "finalize", "certificate"]
        let afflicted = Set(
            names.prefix(4).flatMap { name in
                (0..<2).map { _ in "\(name.name) \(resources.randomElement(using: &random)!)" }
            })
        server.misbehavior = { request in
            let habit = "\(request.name ?? "") \(request.resource)"
            guard afflicted.contains(habit) else { return nil }
            let key = "\(habit) \(request.orderNumber)"
            habits[key] = habits[key] ?? Self.randomReply(to: request, isAboutAccount: false, &random)
            return habits[key]
        }
        try cluster.run(seconds: 900)
        #expect(names.suffix(2).allSatisfy { cluster.certificates.entries[$0.name] != nil })
        for name in names.map(\.name) {
            #expect(
                cluster.certificates.entries[name] != nil || cluster.certificates.failures[name] != nil
                    || cluster.certificates.orders[name] != nil || !cluster.problems.isEmpty)
        }

        // Then anything may happen to any request, and certificates may be due soon or at once.
        let lifetimes: [(Int64, Int64)] = [(-3600, 900), (-7200, -3600), (0, 30), (-864_000, 600), (600, 1200)]
        server.validity = { _ in lifetimes.randomElement(using: &random)! }
        server.misbehavior = { random.below(6) == 0 ? Self.randomReply(to: $0, isAboutAccount: true, &random) : nil }
        cluster.dnsFailure = { _ in random.below(6) == 0 ? "refused" : nil }
        for _ in 0..<12 {
            if random.below(2) == 0 { cluster.changeLeader() }
            cluster.clockErrorSeconds = [0, 0, 3600, -3600, 70 * 86_400, -30 * 86_400].randomElement(using: &random)!
            try cluster.run(seconds: 1 + UInt64(random.below(600)))
            #expect(cluster.unrecordedFailures.values.allSatisfy { cluster.now - $0 < .seconds(60) })
        }
        #expect(cluster.failureCount > 0)

        // Finally everything works again.
        (server.misbehavior, server.validity) = ({ _ in nil }, { _ in (-3600, 90 * 86_400) })
        (cluster.dnsFailure, cluster.clockErrorSeconds) = ({ _ in nil }, 0)
        func isSettled() -> Bool {
            let state = cluster.certificates
            let end = SimulatedACMECluster.epoch.secondsSince1970 + 80 * 86_400
            return state.failures.isEmpty && state.orders.isEmpty && state.dnsRecords.isEmpty
                && names.allSatisfy { state.entries[$0.name]?.notAfterSeconds ?? 0 > end }
        }
        try cluster.run(seconds: 10 * 3600, until: isSettled)
        #expect(isSettled() && cluster.zone.isEmpty)
        checkRates(cluster, names: names.map(\.name))
    }

    private func checkRates(_ cluster: SimulatedACMECluster, names: [String]) {
        let (orders, hour) = (cluster.server.orders, Nanoseconds.seconds(3600))
        func leaderChanges(_ period: ClosedRange<Instant>) -> Int {
            cluster.leaderChanges.count(where: period.contains)
        }
        for first in orders {
            let period = first.at...(first.at + hour - .seconds(60))
            #expect(orders.count { period.contains($0.at) } <= Self.ordersPerHour)
        }
        for name in names {
            let times = orders.filter { $0.names[0] == name }.map(\.at)
            for (earlier, later) in zip(times, times.dropFirst()) where leaderChanges(earlier...later) == 0 {
                #expect(later - earlier >= .seconds(45), "the minute counts from the reservation, which may be delayed")
            }
        }
        let byHour = Dictionary(grouping: cluster.server.requests) { $0.at.nanoseconds / hour.count }
        #expect(byHour.values.allSatisfy { $0.count <= 400 * names.count })
        #expect(cluster.server.accountCount <= (byHour.count + 1) * 3 + cluster.leaderChanges.count)
    }
}
