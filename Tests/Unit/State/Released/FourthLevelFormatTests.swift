import Model
import Posix
import Raft
import State
import Testing

/// Checks the formats that version 0.3.0 introduced.
@Suite struct FourthLevelFormatTests {
    @Test func encodesRaiseLevelCommandAndResultingState() throws {
        let command = ClusterStateCommand.raiseLevel(.fourth, author: "a", at: WallTime(millisecondsSince1970: 7))
        #expect(command.encoded() == [6, 18, 4, 1, 0, 0, 0, 97, 7, 0, 0, 0, 0, 0, 0, 0])
        var state = ClusterState()
        _ = state.apply(try ClusterStateCommand(decoding: command.encoded()))
        #expect(state.encoded().first == 10)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    private static let time = WallTime(millisecondsSince1970: 7)
    private static let node = NodeID(2)

    private func stateAtFourthLevel() -> ClusterState {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.fourth, author: "a", at: Self.time))
        return state
    }

    private func change(_ tolerance: Nanoseconds) -> ConfigurationChange {
        ConfigurationChange(
            source: "", backends: [], virtualAddresses: [], spreadsAddresses: true, pauseTolerance: tolerance,
            expectedRevision: nil, author: "", at: Self.time)
    }

    private func command(_ request: MemberChangeCommand.Request) -> ClusterStateCommand {
        .changeMember(MemberChangeCommand(request, author: "a", at: Self.time))
    }

    @Test func encodesAddressRulesAndManyAddresses() throws {
        var (withRules, withMany) = (change(.seconds(1)), change(.seconds(1)))
        withRules.hasAddressRules = true
        withMany.virtualAddresses = (1...256).map { IPAddress(v4: 0x0a00_0000 + $0) }
        #expect(ClusterStateCommand.applyConfiguration(withRules).requiredLevel == .fourth)
        #expect(ClusterStateCommand.applyConfiguration(withRules).encoded()[14] == 5)
        for command in [withRules, withMany].map(ClusterStateCommand.applyConfiguration) {
            #expect(command.encoded().first == 6)
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
            var state = stateAtFourthLevel()
            _ = state.apply(command)
            #expect(try ClusterState(decoding: state.encoded()) == state)
        }
    }

    @Test func encodesAPauseToleranceOnlyIfItIsNotTheDefault() throws {
        #expect(ClusterStateCommand.applyConfiguration(change(.seconds(1))).requiredLevel == .released)
        let command = ClusterStateCommand.applyConfiguration(change(.seconds(2)))
        let bytes = command.encoded()
        #expect(bytes.prefix(2) == [6, 1] && bytes[14..<23] == [3, 0, 0x94, 0x35, 0x77, 0, 0, 0, 0])
        #expect(try ClusterStateCommand(decoding: bytes) == command)
        #expect(throws: BinaryDecodingError.self) { try ClusterStateCommand(decoding: [5] + bytes.dropFirst()) }
        let excessive = ClusterStateCommand.applyConfiguration(change(.seconds(11))).encoded()
        #expect(throws: BinaryDecodingError.self) { try ClusterStateCommand(decoding: excessive) }
    }

    @Test func snapshotsKeepThePauseToleranceOfEachRevision() throws {
        var state = stateAtFourthLevel()
        _ = state.apply(.applyConfiguration(change(.zero)))
        let files = ConfigurationFilesChange(
            main: change(.seconds(3)), parts: [], backends: [], expectedRevision: state.revision, author: "a",
            message: "", at: Self.time)
        _ = state.apply(try ClusterStateCommand(decoding: ClusterStateCommand.applyFiles(files).encoded()))
        #expect(state.configuration?.pauseTolerance == .seconds(3) && state.history.map(\.pauseTolerance) == [.zero])
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func theLongerDefaultToleranceNeedsTheFifthLevelAndAFileWithoutTheKey() {
        var state = stateAtFourthLevel()
        _ = state.apply(.applyConfiguration(change(.seconds(1))))
        #expect(state.pauseTolerance(isOmittedFromFile: true) == .seconds(1))
        _ = state.apply(.raiseLevel(.fifth, author: "a", at: Self.time))
        #expect(state.pauseTolerance(isOmittedFromFile: true) == .seconds(3))
        #expect(state.pauseTolerance(isOmittedFromFile: false) == .seconds(1))
        _ = state.apply(.applyConfiguration(change(.zero)))
        #expect(state.pauseTolerance(isOmittedFromFile: true) == .zero, "the parsed file lags behind the log")
    }

    @Test func aLowerLevelStoresNothingNew() throws {
        var state = ClusterState()
        _ = state.apply(.applyConfiguration(change(.seconds(2))))
        _ = state.apply(command(.drainWithoutTimeout(Self.node)))
        #expect(state.configuration?.pauseTolerance == .seconds(1) && state.drained.isEmpty)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func encodesADrainWithoutTimeout() throws {
        let drain = command(.drainWithoutTimeout(Self.node))
        #expect(drain.encoded() == [6, 8, 7, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 97, 7, 0, 0, 0, 0, 0, 0, 0])
        var state = stateAtFourthLevel()
        #expect(state.apply(try ClusterStateCommand(decoding: drain.encoded())) == .applied)
        #expect(state.apply(drain) == .unchanged)
        #expect(state.drained == [Self.node] && state.drainedWithoutTimeout == [Self.node])
        #expect(state.encoded().suffix(13) == [160, 1, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0])
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func encodesADemotion() throws {
        let demotion = command(.demote(Self.node))
        #expect(demotion.encoded().prefix(4) == [6, 8, 8, 2])
        var state = stateAtFourthLevel()
        let record = MemberRecord(id: Self.node, name: "gw2", raft: "10.0.0.2:1", admin: "10.0.0.2:2", version: "")
        _ = state.apply(.describeMember(record, at: Self.time))
        #expect(state.apply(try ClusterStateCommand(decoding: demotion.encoded())) == .applied)
        #expect(state.apply(demotion) == .unchanged && state.desiredRoles[Self.node] == .learner)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test(arguments: [MemberChangeCommand.Request.drain(node), .undrain(node), .remove(node)])
    func otherMemberChangesEndTheWaiting(request: MemberChangeCommand.Request) {
        var state = stateAtFourthLevel()
        _ = state.apply(command(.drainWithoutTimeout(Self.node)))
        #expect(state.apply(command(request)) == .applied)
        #expect(state.drainedWithoutTimeout.isEmpty && state.drained.isEmpty == (request != .drain(Self.node)))
    }
}
