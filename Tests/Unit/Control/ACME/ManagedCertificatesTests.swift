import Configuration
import Model
import Posix
import Raft
import State
import TLS
import Testing

/// Tests the replicated state of the certificates that the cluster obtains through ACME.
@Suite struct ManagedCertificatesTests {
    private static let timestamp = WallTime(millisecondsSince1970: 1_000_000)
    private static let directory = "https://ca.test/directory"
    private let sealingKey = SealingKey.random()

    private func change(_ change: ACMEStateChange.Change, term: UInt64 = 1) -> ClusterStateCommand {
        .changeCertificates(ACMEStateChange(change, term: Term(term), at: Self.timestamp))
    }

    private func certificate(from start: Int64 = 1000, to end: Int64 = 4000) throws -> IssuedACMECertificate {
        IssuedACMECertificate(
            directory: Self.directory, chain: [1, 2], key: try sealingKey.seal([7], for: "certificate a.test"),
            notBeforeSeconds: start, notAfterSeconds: end)
    }

    private func managedName(_ name: String, _ directory: String = Self.directory) -> ACMEManagedName {
        ACMEManagedName(name: name, directory: directory, settings: ACMESettings())
    }

    @Test func orderLifecycleIsReplicated() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.second, author: "anna", at: Self.timestamp))
        let secret = Array("-----BEGIN PRIVATE KEY-----".utf8)
        let account = ACMEAccount(url: "https://ca.test/1", key: try sealingKey.seal(secret, for: "account"))
        var order = ACMEOrderRecord(
            name: "a.test", directory: Self.directory, url: "https://ca.test/2",
            key: try sealingKey.seal(secret, for: "certificate a.test"))
        order.challenge = ACMEChallenge(kind: .tls, token: "t", keyAuthorization: "t.x")
        let failure = ReplicatedACMEState().failureRecord(
            .timedOut, of: "b.test", revision: ConfigurationRevision(1), at: Self.timestamp)
        let changes: [ACMEStateChange.Change] = [
            .account(directory: Self.directory, account), .order(order),
            .failed(name: "b.test", failure, endsOrder: true),
        ]
        for step in changes {
            let command = change(step, term: 2)
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command && command.requiredLevel == .second)
            #expect(state.apply(command) == .applied)
            #expect(state.apply(command) == .unchanged)
            #expect(try ClusterState(decoding: state.encoded()) == state)
        }
        #expect(state.certificates.orders["a.test"] == order, "another name's failure ends no order")
        #expect(state.certificates.sealingKeyID == sealingKey.id)
        let text = String(decoding: state.encoded(), as: UTF8.self)
        #expect(!text.contains("PRIVATE KEY"))
        let issued = ACMEStateChange.Change.issued(name: "a.test", try certificate())
        #expect(
            state.apply(change(issued)) == .refused(.staleTerm(Term(1), current: Term(2))), "a former leader's word")
        #expect(state.apply(change(issued, term: 3)) == .applied)
        #expect(state.certificates.orders.isEmpty && state.certificates.entries.count == 1)
        #expect(state.journal.entries.last?.event.description == "new certificate for a.test")
        var restored = ReplicatedState()
        restored.cluster = state
        restored.resetForRestore(with: [NodeID(1)])
        #expect(restored.cluster.apply(change(.remove(["a.test"]))) == .applied, "terms of a new cluster begin again")
        #expect(state.apply(change(.remove(["a.test", "b.test"]), term: 3)) == .applied)
        #expect(state.certificates.entries.isEmpty && state.certificates.failures.isEmpty)
    }

    @Test func ordersOnlyMissingOrExpiringCertificatesWithBackoff() throws {
        var state = ClusterState()
        _ = state.apply(change(.issued(name: "a.test", try certificate())))
        func next(_ names: [ACMEManagedName], atSeconds seconds: Int64, key: UInt64? = nil, revision: UInt64 = 1)
            -> String?
        {
            let now = WallTime(millisecondsSince1970: seconds * 1000)
            return names.first {
                state.certificates.isDue($0, keyID: key ?? sealingKey.id, at: now)
                    && state.certificates.mayAttempt($0.name, ConfigurationRevision(revision), at: now)
            }?.name
        }
        #expect(next([managedName("a.test")], atSeconds: 2999) == nil)
        #expect(next([managedName("a.test")], atSeconds: 3000) == "a.test", "a third of its life is left")
        #expect(next([managedName("a.test", "https://other.test/")], atSeconds: 1000) == "a.test")
        #expect(next([managedName("a.test")], atSeconds: 1000, key: 1) == "a.test", "nobody has its key any more")

        let refusal = ACMEError.refused(ACMEProblem(type: "urn:ietf:params:acme:error:dns"), retryAfter: nil)
        for backoff in [300, 600, 1200] as [Int64] {
            let failure = state.certificates.failureRecord(
                refusal, of: "b.test", revision: ConfigurationRevision(1), at: Self.timestamp)
            _ = state.apply(change(.failed(name: "b.test", failure, endsOrder: true)))
            #expect(next([managedName("b.test")], atSeconds: 999 + backoff) == nil)
            #expect(next([managedName("b.test")], atSeconds: 1000 + backoff) == "b.test")
        }
        #expect(next([managedName("b.test")], atSeconds: 1059, revision: 2) == nil)
        #expect(next([managedName("b.test")], atSeconds: 1060, revision: 2) == "b.test", "a new configuration may help")
        #expect(next([managedName("b.test")], atSeconds: 100) == "b.test", "the failure is dated in the future")
        #expect(state.certificates.obsoleteNames(besides: ["c.test"], at: Self.timestamp) == ["b.test"])
        let many = (0..<GatewayLimits.managedNames).map { "n\($0).test" }
        #expect(
            state.certificates.obsoleteNames(besides: many, at: Self.timestamp) == ["b.test", "a.test"])
        let later = WallTime(millisecondsSince1970: 4_000_000)
        #expect(
            state.certificates.obsoleteNames(besides: [String](), at: later) == ["b.test", "a.test"])
    }

    @Test func sealedSecretOpensOnlyWithItsKeyAndPurpose() throws {
        let sealed = try sealingKey.seal([1, 2, 3], for: "certificate a.test")
        #expect(sealingKey.open(sealed, for: "certificate a.test") == [1, 2, 3])
        #expect(sealingKey.open(sealed, for: "certificate b.test") == nil)
        #expect(SealingKey.random().open(sealed, for: "certificate a.test") == nil)
        for index in sealed.bytes.indices {
            var bytes = sealed.bytes
            bytes[index] ^= 1
            #expect(sealingKey.open(SealedSecret(keyID: sealed.keyID, bytes: bytes), for: "certificate a.test") == nil)
        }
        #expect(sealingKey.open(SealedSecret(keyID: sealed.keyID, bytes: []), for: "") == nil)
    }

    private func read(_ tls: String, routes: String = "[]") throws -> LoadedConfiguration<GatewayConfiguration> {
        let text = """
            { listeners: [{ name: "http", port: 80, redirectTo: "https" }, { name: "https", port: 443, tls: \(tls) }],
              routes: \(routes), upstreams: [] }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
    }

    @Test func namesAreTheHostsOfTheRoutes() throws {
        let routes = """
            [{ host: ["shop.gwnode.net", "*.gwnode.net", "example.org", "127.0.0.1"], path: "/", upstream: "10.0.0.1:80" },
             { host: "http.gwnode.net", listeners: ["http"], path: "/", upstream: "10.0.0.1:80" },
             { host: ["api.gwnode.net", "app.internal", "intranet", "a.test"], path: "/", upstream: "10.0.0.1:80" }]
            """
        let loaded = try read("{ acme: { email: \"ops@example.org\" } }", routes: routes)
        let names = loaded.value.managedNames()
        #expect(names.map(\.name) == ["api.gwnode.net", "shop.gwnode.net"])
        #expect(names.allSatisfy { $0.directory == ACMESettings.defaultDirectory })
        #expect(loaded.value.supportedChallenges == [.http, .tls])
        let customDirectory = "directory: \"https://ca.test/directory\""
        let explicit = try read("{ acme: { names: [\"App.internal\"], \(customDirectory) } }").value
        #expect(explicit.managedNames().map(\.name) == ["app.internal"])
        let privateName = try read("{ acme: { names: [\"app.internal\"] } }").value
        #expect(privateName.managedNames().isEmpty)
    }

    @Test func wildcardSharesACertificateWithItsApex() throws {
        let routes = """
            [{ host: ["*.gwnode.net", "gwnode.net", "shop.gwnode.net", "a.b.gwnode.net", "*.gwnode.org"], respond: {} }]
            """
        let names = try read("{ acme: { dns: \"hook\" } }", routes: routes).value.managedNames()
        #expect(names.map(\.identifiers) == [["*.gwnode.net", "gwnode.net"], ["*.gwnode.org"], ["a.b.gwnode.net"]])
    }

    @Test func warnsOfManyNamesOnlyInOneDomain() throws {
        let hosts = (0...500).map { "'gwnode\($0).net'" }
        let listed = try read("{ acme: { names: [\(hosts.joined(separator: ","))] } }")
        #expect(listed.value.certificateDiagnostics().warnings.isEmpty)
        let crowded = try read("{ acme: { names: \((0...50).map { "h\($0).gwnode.net" }) } }").value
        #expect(crowded.certificateDiagnostics().warnings.first?.contains("51 names are in gwnode.net") == true)
        let routes = hosts.map { "{ host: \($0), path: '/', respond: {} }" }.joined(separator: ",")
        let implied = try read("{ acme: {} }", routes: "[\(routes)]")
        #expect(implied.value.certificateDiagnostics().warnings.isEmpty)
    }

    @Test func listenersBehindALoadBalancerAnswerChallengesToo() throws {
        var configuration = try read("{ acme: {} }, proxyProtocolFrom: ['10.0.0.0/8']").value
        configuration.listeners[0].proxyProtocolSources = configuration.listeners[1].proxyProtocolSources
        #expect(configuration.supportedChallenges == [.http, .tls])
        configuration.listeners[1].proxyProtocolSources = []
        #expect(configuration.supportedChallenges == [.tls, .http])
    }

    @Test func topLevelACMEImpliesDefaultListeners() throws {
        func read(_ extraKeys: String) throws -> LoadedConfiguration<GatewayConfiguration> {
            let text = "{ acme: { email: \"ops@example.org\" }, \(extraKeys) routes: [], upstreams: [] }"
            return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
        }
        let loaded = try read("")
        let (http, https) = (loaded.value.listeners[0], loaded.value.listeners[1])
        #expect(http.port == 80 && http.redirectTo == "https" && https.port == 443)
        #expect(https.tls?.acme == ACMESettings(email: "ops@example.org"))
        #expect(loaded.value.certificateDiagnostics().warnings.first?.contains("there will be no certificate") == true)
        #expect(throws: ConfigurationProblems.self) { try read("listeners: [{ name: \"web\", port: 443 }],") }
    }

    @Test(arguments: ["acme: {}", "certificates: ['shop']"])
    func shorthandExtendsExistingListeners(shorthand: String) throws {
        let listeners = "[{ name: 'web', port: 80, ipv6: false }, { name: 'other', port: 81 }]"
        let text = "{ \(shorthand), listeners: \(listeners), routes: [] }"
        let loaded = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
        #expect(loaded.value.listeners.map(\.port) == [80, 81, 443])
        #expect(loaded.value.listeners.map(\.redirectCertifiedTo) == ["https", nil, nil])
        #expect(loaded.value.listeners.map(\.servesIPv6) == [false, true, false])
    }

    @Test(arguments: [
        ("acme: {},", "{ name: 'a', port: 80, addresses: ['10.0.0.1'] }, { name: 'b', port: 80 }", "several listeners"),
        ("acme: {},", "{ name: 'a', port: 8443, tls: { certificates: ['a'] } }", "lack the settings"),
        ("", "PLAIN, { name: 's', port: 443, addresses: ['10.0.0.1'], tls: { acme: {} } }", "same addresses"),
        (
            "",
            "PLAIN, { name: 's', port: 443, tls: { acme: {}, clientCertificates: { authority: '/a', mode: 'required' } } }",
            "avoid"
        ),
    ])
    func httpsIsRefusedWhereItWouldLoseOrAdmitClients(shorthand: String, listeners: String, problem: String) {
        let all = listeners.replacing("PLAIN", with: "{ name: 'web', port: 80, redirectCertifiedTo: 's' }")
        let text = "{ \(shorthand) virtualAddresses: ['10.0.0.1', '10.0.0.2'], listeners: [\(all)], routes: [] }"
        let error = #expect(throws: ConfigurationProblems.self) {
            _ = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
        }
        #expect(error.map { "\($0)" }?.contains(problem) == true)
    }

    @Test func requestedRenewalOutlastsSuggestionsAndShortensTheBackoff() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.fifth, author: "anna", at: Self.timestamp))
        _ = state.apply(change(.issued(name: "a.test", try certificate(from: 0))))
        let refusal = ACMEError.refused(ACMEProblem(type: "urn:ietf:params:acme:error:dns"), retryAfter: nil)
        let revision = ConfigurationRevision(1)
        let failure = state.certificates.failureRecord(
            refusal, of: "a.test", revision: revision, at: Self.timestamp)
        _ = state.apply(change(.failed(name: "a.test", failure, endsOrder: true)))
        let request = change(.requestRenewal(name: "a.test"))
        #expect(try ClusterStateCommand(decoding: request.encoded()) == request)
        #expect(state.apply(request) == .applied)
        #expect(state.apply(change(.scheduleRenewal(name: "a.test", seconds: 3000))) == .unchanged)
        #expect(
            state.certificates.isDue(managedName("a.test"), keyID: sealingKey.id, suggestion: 3000, at: Self.timestamp))
        #expect(!state.certificates.mayAttempt("a.test", revision, at: Self.timestamp))
        #expect(state.certificates.mayAttempt("a.test", revision, at: Self.timestamp + ACMEBackoff.minimum))
    }

    @Test(arguments: [
        ("{}", "listeners[1].tls: there is no certificate; add certificates or acme"),
        (
            "{ acme: { names: [\"*.a.org\"] } }",
            "a wildcard needs the dns-01 challenge; set dns"
        ),
        ("{ acme: { names: [\"10.0.0.1\"] } }", "\"10.0.0.1\" is not a host name"),
        ("{ acme: { directory: \"http://ca.test/\" } }", "\"http://ca.test/\" is not an https URL"),
        ("{ acme: { email: \"ops\" } }", "\"ops\" is not an email address"),
        (
            "{ acme: {}, certificates: [{ certificate: \"/a\", key: \"/b\" }] }",
            "listeners[1].tls.acme: acme needs names when certificates is also set"
        ),
    ])
    func reportsInvalidSettings(tls: String, problem: String) throws {
        do {
            _ = try read(tls)
            Issue.record("\(tls) is accepted")
        } catch let error as ConfigurationProblems {
            #expect(error.problems.contains { $0.description.contains(problem) }, "\(error)")
        }
    }
}
