import Control
import Glibc
import Model
import Posix
import TLS
import Testing
import Waiting

@testable import GatewayTestKit

/// Tests health checks of backends that are configured for TLS.
@Suite struct SecureProbeTests {
    private static let name = "api.test"

    /// Runs the prober until every target has a verdict, and returns the verdicts by address.
    private func verdicts(of targets: [HealthProbeTarget]) throws -> [SocketAddress: HealthVerdict] {
        let results = try Mailbox<EvaluatedProbeResult>(capacity: 64)
        let prober = try HealthProber(seed: 1) { results.post($0) }
        defer { prober.stop() }
        prober.setTargets(targets)
        var verdicts: [SocketAddress: HealthVerdict] = [:]
        _ = becomesTrue {
            for observation in results.drain() {
                verdicts[observation.backend.address.socketAddress!] = observation.verdict
            }
            return verdicts.count == targets.count
        }
        return verdicts
    }

    private func upstream(_ backends: [TestBackend], _ settings: TLSClientSettings) -> GatewayConfiguration {
        var configuration = TestGateway.configuration(backends.map(\.address))
        configuration.upstreams[0].tls = settings
        return configuration
    }

    @Test(arguments: [HealthCheck.Probe.tcp, .http(HealthCheck.HTTPProbe())])
    func onlyVerifiedBackendsAreUp(probe: HealthCheck.Probe) throws {
        let secrets = try TestPKI([Self.name])
        let good = try TestBackend(named: "good", tls: try secrets.server())
        let impostors = try BadTLSBackend.allCases.map { ($0, try $0.backend(secrets, for: Self.name)) }
        let settings = TLSClientSettings(authority: secrets.authorityFile, serverName: Self.name)
        var configuration = upstream([good] + impostors.map(\.1), settings)
        configuration.upstreams[0].health = HealthCheck(probe: probe, interval: .seconds(5), timeout: .seconds(5))
        let securities = UpstreamTLSClientTable([settings: .tls(try TLSClientContext(settings))])
        var targets = configuration.probeTargets(securities)
        for (impostor, backend) in impostors where impostor == .silent {
            let index = try #require(targets.firstIndex { $0.backend.address == .tcp(backend.address) })
            targets[index].check.timeout = .milliseconds(300)
        }
        let verdicts = try verdicts(of: targets)
        #expect(verdicts[good.address]?.status == .up, "\(verdicts)")
        for (impostor, backend) in impostors {
            let verdict = verdicts[backend.address]
            #expect(verdict?.status == .down, "\(impostor): \(verdicts)")
            let reason = impostor == .silent ? "timed out after 300 ms" : impostor.expectedReason
            #expect(verdict?.reason.contains(reason) == true, "\(impostor): \(verdicts)")
        }
        // A check without a configured host sends the TLS server name as Host.
        #expect(good.requests.allSatisfy { $0["Host"] == Self.name })
        #expect(good.requests.isEmpty == (probe == .tcp))
    }

    @Test func probeUsesBackendDNSNameAsServerName() throws {
        let secrets = try TestPKI([Self.name])
        let backend = try TestBackend(named: "good", tls: try secrets.server())
        let settings = TLSClientSettings(authority: secrets.authorityFile)
        let client = try TLSClientContext(settings)
        let named = [Self.name, "other.test"].map { name in
            (settings.withDefaultServerName(name), BackendTLSMode.tls(TLSClientContext(client, serverName: name)))
        }
        let securities = UpstreamTLSClientTable(Dictionary(uniqueKeysWithValues: named))
        var configuration = upstream([backend], settings)
        configuration.upstreams[0].health = HealthCheck(
            probe: .http(HealthCheck.HTTPProbe()), interval: .seconds(5), timeout: .seconds(5))
        for (name, status) in [("other.test", HealthStatus.down), (Self.name, .up)] {
            configuration.upstreams[0].backends[0].name = name
            #expect(try verdicts(of: configuration.probeTargets(securities))[backend.address]?.status == status)
        }
        #expect(backend.requests.last?["Host"] == Self.name)
    }

    @Test func checksResumeTheirSessions() throws {
        let secrets = try TestPKI([Self.name])
        let backend = try TestBackend(named: "good", tls: try secrets.server())
        let settings = TLSClientSettings(authority: secrets.authorityFile, serverName: Self.name)
        var configuration = upstream([backend], settings)
        configuration.upstreams[0].health = HealthCheck(
            probe: .http(HealthCheck.HTTPProbe()), interval: .milliseconds(50), timeout: .seconds(20))
        let prober = try HealthProber(seed: 1) { _ in }
        defer { prober.stop() }
        let securities = UpstreamTLSClientTable([settings: .tls(try TLSClientContext(settings))])
        prober.setTargets(configuration.probeTargets(securities))
        #expect(becomesTrue { backend.resumedCount >= 2 })
    }

    /// Gives a check one of `outcomes` each second. Returns the seconds of the full handshakes, and the reported failures.
    private func handshakes(_ outcomes: [HealthProbeResult]) throws -> (full: [Int], failures: Int) {
        let client = try TLSClientContext(TLSClientSettings(verification: .off))
        let secrets = try TestPKI([Self.name])
        let session = try #require(try InMemoryHandshake(client, secrets.server()).session)
        let backend = BackendKey(upstream: "a", address: SocketAddress(ip: IPAddress(v4: 0x0a00_0001), port: 443))
        var schedule = HealthProbeScheduler(seed: 1)
        _ = schedule.replaceTargets([HealthProbeTarget(backend: backend, check: HealthCheck())], at: .zero)
        var (full, failures): ([Int], Int) = ([], 0)
        for (second, outcome) in outcomes.enumerated() {
            let now = Instant.zero + .seconds(UInt64(second + 1))
            for case .start(let id, _) in schedule.turn(at: now) {
                if schedule.takeSession(for: id, at: now) == nil { full.append(second) }
                failures += schedule.finish(id, outcome, session: session, at: now).count { $0.result != .connected }
            }
        }
        return (full, failures)
    }

    @Test func theCertificateIsVerifiedAgainWithinAMinuteAndAfterAFailure() throws {
        let full = try handshakes(Array(repeating: .connected, count: 61)).full
        #expect(full.count == 2 && full[1] >= 30)
        #expect(try handshakes([.connected, .closedWithoutResponse, .connected, .connected]).full == [0, 2])
    }

    @Test func onlyAFullHandshakeCanFailACheck() throws {
        let (full, failures) = try handshakes([.connected, .tlsFailed(.closed), .connected, .tlsFailed(.closed)])
        #expect(full == [0, 2, 3] && failures == 1)
    }

    @Test func onlyTLSChecksThatDecideNoFailoverArePaced() throws {
        var configuration = upstream([try TestBackend(named: "any")], TLSClientSettings())
        configuration.upstreams[0].health = .standard
        var (plain, failover) = (configuration, configuration)
        plain.upstreams[0].tls = nil
        failover.upstreams[0].algorithm = .failover
        #expect([configuration, plain, failover].map { $0.probeTargets()[0].isPaced } == [true, false, false])
    }

    @Test func withoutUsableFilesNothingIsSent() throws {
        let backend = try TestBackend(named: "plain")
        let settings = TLSClientSettings(authority: "/nowhere/ca.crt")
        var configuration = upstream([backend], settings)
        configuration.upstreams[0].health = .standard
        let securities = UpstreamTLSClientTable([settings: .unusable("no such file")])
        let verdicts = try verdicts(of: configuration.probeTargets(securities))
        #expect(verdicts[backend.address] == HealthVerdict(.down, reason: "no such file"))
        #expect(backend.connectionCount == 0)
    }
}
