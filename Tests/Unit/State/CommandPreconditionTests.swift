import Model
import Posix
import Raft
import State
import Testing

@Suite struct CommandPreconditionTests {
    private static let time = WallTime(secondsSince1970: 1000)
    private var state = ClusterState()

    private func drain(_ node: UInt64) -> ClusterStateCommand {
        .changeMember(MemberChangeCommand(.drain(NodeID(node)), author: "eva", at: Self.time))
    }

    private mutating func apply(_ command: ClusterStateCommand, if precondition: CommandPrecondition) throws
        -> StateCommandOutcome
    {
        let conditional = ClusterStateCommand.conditional(command, on: precondition)
        #expect(try ClusterStateCommand(decoding: conditional.encoded()) == conditional)
        #expect(conditional.requiredLevel == .fifth)
        return state.apply(conditional)
    }

    @Test(arguments: [
        CommandPrecondition.revision(ConfigurationRevision(1)), .stored(secrets: ["key"], certificates: []),
        .stored(secrets: [], certificates: ["shop"]), .members(drained: [], withoutVote: [NodeID(2)]),
        .expiredToken("ci", at: time),
    ])
    mutating func anUnmetPreconditionChangesNothing(precondition: CommandPrecondition) throws {
        let outcome = try apply(drain(1), if: precondition)
        #expect(outcome == .refused(.concurrentChange) && state == ClusterState())
    }

    @Test mutating func onlyTheFirstOfParallelDrainsIsApplied() throws {
        let reviewed = CommandPrecondition(membersOf: state)
        let outcomes = [try apply(drain(1), if: reviewed), try apply(drain(2), if: reviewed)]
        #expect(outcomes == [.applied, .refused(.concurrentChange)])
    }

    @Test mutating func theLastRegistrationStays() throws {
        let keys = ["10.0.0.1:80", "10.0.0.2:80"].enumerated().map { index, address in
            let key = BackendRegistrationKey(upstream: "app", id: "web-\(index)")
            let registration = BackendRegistration(address: SocketAddress(address)!, weight: 1, timeToLiveSeconds: 30)
            _ = state.apply(.register(BackendRegistrationChange(key: key, registration: registration, at: Self.time)))
            return key
        }
        for key in keys {
            _ = try apply(.deregister(BackendRegistrationRemoval(key: key, at: Self.time)), if: .notLastBackend(key))
        }
        #expect(Array(state.registrations.entries.keys) == [keys[1]])
    }

    @Test func nestedConditionsAreNotDecoded() {
        let nested = ClusterStateCommand.conditional(.conditional(drain(1), on: .revision(.none)), on: .revision(.none))
        #expect(throws: BinaryDecodingError.self) { try ClusterStateCommand(decoding: nested.encoded()) }
    }
}
