import Model
import Posix
import Raft
import State
import Testing

@Suite struct ReplicatedStateMachineTests {
    private static let timestamp = WallTime(millisecondsSince1970: 1_763_000_000_000)

    private func position(_ index: UInt64) -> LogPosition { LogPosition(term: Term(1), index: LogIndex(index)) }

    private static func backends(_ count: Int) -> [BackendKey] {
        (0..<count).map {
            BackendKey(upstream: "app", address: SocketAddress(ip: IPAddress(v4: 0x0a00_0000 + UInt32($0)), port: 80))
        }
    }

    private static func configuration(backends: [BackendKey]) -> ClusterStateCommand {
        .applyConfiguration(
            ConfigurationChange(
                source: "{}", backends: backends, virtualAddresses: [], expectedRevision: nil, author: "eva",
                at: timestamp)
        )
    }

    private static func registration(weight: Int) -> ClusterStateCommand {
        .register(
            BackendRegistrationChange(
                key: BackendRegistrationKey(upstream: "app", id: "one"),
                registration: BackendRegistration(
                    address: SocketAddress("192.0.2.1:80")!, weight: weight, timeToLiveSeconds: 60),
                at: timestamp))
    }

    @Test func aCommandBeyondItsLimitsChangesNothingAndTheLogContinues() throws {
        let commands: [ClusterStateCommand] = [
            .purgeCache(CachePurgeChange(.tag(String(repeating: "a", count: 257)), author: "eva", at: Self.timestamp)),
            .removeHealthReports(of: (1...65).map(NodeID.init), at: Self.timestamp), Self.registration(weight: 60_000),
        ]
        var machine = ReplicatedStateMachine()
        for command in commands {
            let outcome = try machine.apply(command.encoded(), at: position(1)).outcome
            guard case .refused(.beyondLimit) = outcome else { throw UnreadableEntryError("\(outcome)") }
        }
        #expect(machine.state == ReplicatedState())
        #expect(
            try machine.apply(Self.configuration(backends: []).encoded(), at: position(2)).outcome
                == .configured(ConfigurationRevision(1)))
    }

    @Test(
        arguments: [[99, 1, 0], [3, 99], [4, 18, 99], [3, 4], Self.registration(weight: 1).encoded() + [0]] as [[UInt8]]
    )
    func aCommandOfANewerVersionIsNeverSkipped(bytes: [UInt8]) {
        var machine = ReplicatedStateMachine()
        #expect(throws: BinaryDecodingError.self) { try machine.apply(bytes, at: position(1)) }
        #expect(machine.index == .zero)
    }

    @Test func healthAndKeysDoNotWaitForTheDisk() throws {
        var machine = ReplicatedStateMachine()
        let backend = Self.backends(1)[0]
        let down = HealthReportChange(
            node: NodeID(1), changes: [.init(backend, HealthVerdict(.down, reason: "refused"))], at: Self.timestamp)
        let key = KeyValueChange(key: KeyValueKey("a")!, value: [1], condition: .any, at: Self.timestamp)
        _ = try machine.apply(Self.configuration(backends: [backend]).encoded(), at: position(1))
        let served = machine.state.cluster
        _ = try machine.apply(ClusterStateCommand.reportHealth(down).encoded(), at: position(2))
        _ = try machine.apply(ReplicatedState.Change.key(key).encoded(), at: position(3))
        #expect(machine.index == LogIndex(3) && machine.lastDurableChange == LogIndex(1))

        let drain = BackendModeChange(backend: backend, mode: .draining, author: "eva", at: Self.timestamp)
        _ = try machine.apply(ClusterStateCommand.setBackendMode(drain).encoded(), at: position(4))
        let record = served.backends(withHealthOf: machine.state.cluster)[backend]
        #expect(machine.lastDurableChange == LogIndex(4))
        #expect(record?.mode == .enabled && record?.agreedVerdict.status == .down)
    }

    @Test func aSnapshotHoldsTheLargestConfigurationAndARegistration() throws {
        var machine = ReplicatedStateMachine()
        _ = try machine.apply(
            Self.configuration(backends: Self.backends(GatewayLimits.backends)).encoded(), at: position(1))
        _ = try machine.apply(Self.registration(weight: 1).encoded(), at: position(2))
        let restored = try ReplicatedStateMachine(snapshot: machine.state.encoded(), through: machine.index)
        #expect(machine.lastDurableChange == LogIndex(2))
        #expect(restored.state.cluster.backends.count == GatewayLimits.backends + 1)
    }

    @Test func commandsWithLongestDNSNameRoundTrip() throws {
        let host = Array(repeating: String(repeating: "a", count: 62), count: 4).joined(separator: ".") + ".t"
        let name = BackendDNSNameKey(upstream: "\(host):65535", name: "\(host):65535")
        let backend = BackendKey(upstream: "\(host):65535", address: SocketAddress("192.0.2.1:65535")!)
        let health = HealthReportChange(node: NodeID(1), changes: [.init(backend, .unknown)], at: .now())
        for command in [
            ClusterStateCommand.changeResolvedBackends(ResolvedBackendsChange([.init(name, [])], at: .now())),
            .reportHealth(health),
        ] {
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
        }
    }

    @Test func refusesToEncodeUndecodableState() {
        var state = ReplicatedState()
        let purge = CachePurgeChange(.tag(String(repeating: "a", count: 257)), author: "eva", at: Self.timestamp)
        _ = state.apply(.cluster(.purgeCache(purge)))
        #expect(throws: BinaryDecodingError.self) { try state.checkedEncoding() }
    }
}
