import Control
import Model
import Posix
import Raft
import State
import Testing

private let timestamp = WallTime(millisecondsSince1970: 0)
private let app = BackendDNSNameKey(upstream: "app", name: "app.internal:80")
private let other = BackendDNSNameKey(upstream: "app", name: "_http._tcp.app.internal")

private func backend(_ address: String) -> BackendKey {
    BackendKey(upstream: "app", address: SocketAddress(address)!)
}

private func endpoints(_ addresses: String...) -> [DNSEndpoint] { addresses.map { DNSEndpoint(SocketAddress($0)!) } }

extension ClusterState {
    fileprivate mutating func resolve(_ endpoints: [DNSEndpoint], of key: BackendDNSNameKey = app)
        -> StateCommandOutcome
    {
        apply(.changeResolvedBackends(ResolvedBackendsChange([.init(key, endpoints)], at: timestamp)))
    }

    fileprivate mutating func configure(_ backends: BackendKey...) {
        let change = ConfigurationChange(
            source: "x", backends: backends, virtualAddresses: [], expectedRevision: nil, author: "eva", at: timestamp)
        _ = apply(.applyConfiguration(change))
    }

    fileprivate var addresses: [String] { backends.keys.sorted().map(\.address.description) }
}

/// Tests the replicated state of backends that are resolved from DNS names.
@Suite struct ResolvedBackendsTests {
    @Test func addressIsBackendWhileNameResolvesToIt() {
        var state = ClusterState()
        state.configure(backend("10.0.0.1:80"))
        #expect(state.resolve(endpoints("10.0.0.2:80", "10.0.0.3:80")) == .applied)
        #expect(state.resolve(endpoints("10.0.0.2:80", "10.0.0.3:80")) == .unchanged)
        #expect(state.addresses == ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"])
        let mode = BackendModeChange(backend: backend("10.0.0.3:80"), mode: .draining, author: "eva", at: timestamp)
        #expect(state.apply(.setBackendMode(mode)) == .applied)
        #expect(state.resolve(endpoints("10.0.0.3:80", "10.0.0.4:80")) == .applied)
        #expect(state.addresses == ["10.0.0.1:80", "10.0.0.3:80", "10.0.0.4:80"])
        #expect(state.backends[backend("10.0.0.3:80")]?.mode == .draining)
        #expect(state.resolve([]) == .applied)
        #expect(state.addresses == ["10.0.0.1:80"])
        #expect(
            state.journal.entries.filter { $0.event.kind == "name-resolved" }.map(\.event.description) == [
                "app.internal:80 of app has 2 addresses, 2 new, 0 gone",
                "app.internal:80 of app has 2 addresses, 1 new, 1 gone",
                "app.internal:80 of app has 0 addresses, 0 new, 2 gone",
            ])
    }

    @Test func addressStaysWhileAnotherSourceHasIt() {
        var state = ClusterState()
        state.configure(backend("10.0.0.1:80"))
        _ = state.resolve(endpoints("10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"))
        #expect(state.resolvedBackends.entries[app]?.count == 2)
        _ = state.resolve(endpoints("10.0.0.2:80"), of: other)
        let registration = BackendRegistration(address: SocketAddress("10.0.0.3:80")!, weight: 1, timeToLiveSeconds: 10)
        let key = BackendRegistrationKey(upstream: "app", id: "three")
        #expect(
            state.apply(.register(BackendRegistrationChange(key: key, registration: registration, at: timestamp)))
                == .applied)
        #expect(state.resolve([]) == .applied)
        #expect(state.addresses == ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"])
        _ = state.resolve(endpoints("10.0.0.3:80"))
        #expect(state.apply(.deregister(BackendRegistrationRemoval(key: key, at: timestamp))) == .applied)
        #expect(state.addresses == ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"])
        // A configuration that lists the addresses explicitly takes them over from the DNS names.
        state.configure(backend("10.0.0.2:80"), backend("10.0.0.3:80"))
        #expect(state.resolvedBackends.entries.isEmpty && state.addresses == ["10.0.0.2:80", "10.0.0.3:80"])
    }

    @Test func snapshotsAndCommandsRoundTrip() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.second, author: "eva", at: timestamp))
        let before = state.encoded()
        let change = ResolvedBackendsChange(
            [
                .init(app, endpoints("10.0.0.2:80")),
                .init(other, [DNSEndpoint(SocketAddress("[fd00::1]:8080")!, weight: 7, isBackup: true)]),
            ], at: timestamp)
        let command = ClusterStateCommand.changeResolvedBackends(change)
        #expect(command.requiredLevel == .second)
        let bytes = command.encoded()
        #expect(try ClusterStateCommand(decoding: bytes) == command)
        for count in bytes.indices {
            #expect(throws: BinaryDecodingError.truncated(offset: count)) {
                try ClusterStateCommand(decoding: Array(bytes[..<count]))
            }
        }
        #expect(state.apply(command) == .applied)
        #expect(try ClusterState(decoding: state.encoded()) == state)
        _ = state.apply(.setStickySecret("secret", at: timestamp))
        #expect(try ClusterState(decoding: state.encoded()) == state)
        // A snapshot from before any name was resolved decodes with no names.
        #expect(try ClusterState(decoding: before).resolvedBackends.entries.isEmpty)
    }
}

/// Tests the mapping between DNS answers and the backends of a configuration.
@Suite struct ResolvedConfigurationTests {
    private let configuration = GatewayConfiguration(
        listeners: [], routes: [],
        upstreams: [
            Upstream(
                name: "app", backends: [Backend(address: SocketAddress("10.0.0.1:80")!)],
                names: [
                    BackendDNSName(host: "app.internal", port: 80, weight: 4),
                    BackendDNSName(service: "_http._tcp.app.internal", isBackup: true),
                ]), Upstream(name: "plain", backends: []),
        ])
    private let answers: [DNSName: [DNSEndpoint]] = [
        .host("app.internal"): endpoints("10.0.0.1:0", "10.0.0.2:0"),
        .service("_http._tcp.app.internal"): [
            DNSEndpoint(SocketAddress("10.0.0.2:80")!, weight: 9),
            DNSEndpoint(SocketAddress("10.0.0.2:81")!, weight: 9),
        ], .host("foreign.internal"): endpoints("10.0.0.9:0"),
    ]

    @Test func eachAddressIsOneBackend() {
        let resolved = ResolvedBackends(configuration, answers)
        #expect(resolved.entries[app] == endpoints("10.0.0.2:80"))
        #expect(
            configuration.merged(with: [.dns(resolved)]).upstreams[0].backends == [
                Backend(address: SocketAddress("10.0.0.1:80")!),
                Backend(address: SocketAddress("10.0.0.2:80")!, weight: 4, name: "app.internal"),
                Backend(address: SocketAddress("10.0.0.2:81")!, weight: 9, isBackup: true, name: "app.internal"),
            ])
        #expect(resolved.names(of: configuration)[.host("app.internal")] == endpoints("10.0.0.2:0"))
    }

    @Test func proposesOnlyDifferences() {
        let resolved = ResolvedBackends(configuration, answers)
        #expect(resolved.changes(to: resolved, for: configuration).isEmpty)
        #expect(resolved.changes(to: ResolvedBackends(), for: configuration).isEmpty)
        let gone = BackendDNSNameKey(upstream: "old", name: "old.internal:80")
        let before = ResolvedBackends([app: endpoints("10.0.0.3:80"), gone: endpoints("10.0.0.4:80")])
        let changes = before.changes(to: resolved, for: configuration)
        #expect(changes.map(\.key) == [other, app, gone])
        #expect(changes.last?.endpoints == [])
    }

    @Test func usesLocalAnswersOnlyWithoutALeaderThatCanCommit() {
        let (agreed, local) = (
            ResolvedBackends([app: endpoints("10.0.0.1:80")]), ResolvedBackends([app: endpoints("10.0.0.2:80")])
        )
        var tracker = DNSResolverRoleTracker()
        let start = Instant.zero + .seconds(10)
        #expect(tracker.role == .standalone)
        tracker.update(isLeader: false, hasLeader: true, at: start)
        #expect(tracker.role == .follower && tracker.choose(agreed: agreed, local: local) == agreed)
        #expect(tracker.choose(agreed: ResolvedBackends(), local: local) == local)
        tracker.update(isLeader: false, hasLeader: false, at: start + .seconds(1))
        #expect(tracker.role == .follower)
        tracker.update(isLeader: false, hasLeader: false, at: start + .seconds(2))
        #expect(tracker.role == .standalone && tracker.choose(agreed: agreed, local: local) == local)
        tracker.update(isLeader: true, hasLeader: true, at: start + .seconds(3))
        #expect(tracker.role == .leader && tracker.choose(agreed: agreed, local: local) == agreed)
        for isLeader in [true, false] {
            tracker.update(isLeader: isLeader, hasLeader: true, isLogStalled: true, at: start + .seconds(4))
            #expect(tracker.role == (isLeader ? .leader : .standalone))
            #expect(tracker.choose(agreed: agreed, local: local) == local)
        }
    }

    /// The DNS name is the host that a backend expects in requests and has in its certificate.
    @Test func healthChecksUseDNSNameAsHost() throws {
        var resolved = configuration.merged(with: [.dns(ResolvedBackends(configuration, answers))])
        resolved.upstreams[0].health = HealthCheck(probe: .http(.init()))
        func hosts() -> [String?] {
            resolved.probeTargets().map { target in
                guard case .http(let probe) = target.check.probe else { return nil }
                return probe.host
            }
        }
        #expect(Array(hosts().prefix(2)) == [nil, "app.internal"])
    }
}
