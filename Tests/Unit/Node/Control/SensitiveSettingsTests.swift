import Model
import Node
import Posix
import State
import Testing

@Suite struct SensitiveSettingsTests {
    private static let time = WallTime(secondsSince1970: 1)

    private func state(at level: FeatureLevel, route: String = "", grant: String = "", part: String? = nil)
        -> ReplicatedState
    {
        let main = """
            { listeners: [{ name: 'web', port: 80 }], routes: [\(route)],
              parts: [{ name: 'shop', paths: ['/shop'], backends: ['10.1.0.0/16'], \(grant) }] }
            """
        var state = ReplicatedState()
        _ = state.apply(.cluster(.raiseLevel(level, author: "eva", at: Self.time)))
        let change = ConfigurationChange(
            source: main, backends: [], virtualAddresses: [], expectedRevision: nil, author: "eva", at: Self.time)
        _ = state.apply(.cluster(.applyConfiguration(change)))
        guard let part else { return state }
        let files = ConfigurationFilesChange(
            main: nil, parts: [.init(name: "shop", source: part)], backends: [],
            expectedRevision: state.cluster.revision, author: "eva", message: "", at: Self.time)
        _ = state.apply(.cluster(.applyFiles(files)))
        return state
    }

    @Test func aReferenceToASecretIsLiteralTextBelowLevelThree() {
        let route = "{ path: '/', upstream: '10.0.0.1:80', requestHeaders: { set: { 'X-Key': '${secret:x}' } } }"
        var old = state(at: .second, route: route)
        let obstacle = old.raiseLevelForRestore()
        #expect(obstacle?.description.hasPrefix("routes[0].requestHeaders.set") == true && old.cluster.level == .second)
        #expect(state(at: .third, route: route).cluster.sensitiveSettings() == [])
    }

    @Test func anUngrantedCheckProgramRunsBelowLevelFive() {
        let part =
            "{ upstreams: [{ name: 'db', backends: ['10.1.0.1:80'], health: { type: 'program', name: 'galera' } }] }"
        let settings = state(at: .fourth, part: part).cluster.sensitiveSettings()
        #expect(settings.count == 1 && settings.first?.contains("upstream shop/db with the program galera") == true)
        #expect(state(at: .fourth, grant: "programs: ['galera']", part: part).cluster.sensitiveSettings() == [])
        #expect(state(at: .fifth, part: part).cluster.sensitiveSettings() == [])
    }

    @Test func everyMachineRestoresTheSameStateAtTheNewestLevel() {
        var restored = state(at: .released)
        #expect(restored.raiseLevelForRestore() == nil && restored.cluster.level == .newest)
        #expect(restored.cluster.journal.entries.last?.at == Self.time)
    }
}
