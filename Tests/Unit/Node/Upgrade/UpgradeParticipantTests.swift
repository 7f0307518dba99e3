import Admin
import Control
import FoundationEssentials
import Node
import Posix
import Testing
import VirtualIP

/// Replays what the released programs have said in an upgrade, each as a single node with a guard.
@Suite struct UpgradeParticipantTests {
    private static let older = [("55494ed", "0.1.0"), ("8914004", "0.1.0"), ("caa7796", "0.2.0"), ("1ecded7", "0.3.0")]
    private static let previous = "f6863fb"

    private static func read(_ path: String) throws -> String {
        let root = #filePath.split(separator: "/").dropLast(5).joined(separator: "/")
        return String(decoding: try readFile("/\(root)/\(path)", limit: 1 << 16), as: UTF8.self)
    }

    /// Each line of upgrade.txt has a name, and then a text or the bytes of a message in hexadecimal.
    private func recorded(_ name: String, of commit: String) throws -> String {
        let lines = try Self.read("Tests/Corpus/released/\(commit)/upgrade.txt").split(separator: "\n")
        let line = try #require(lines.first { $0.hasPrefix("\(name) ") })
        return String(line.dropFirst(name.count + 1))
    }

    private func message(_ name: String, of commit: String) throws -> UpgradeMessage {
        let digits = Array(try recorded(name, of: commit).utf8)
        let bytes = digits.chunks(of: 2).compactMap { UInt8(String(decoding: $0, as: UTF8.self), radix: 16) }
        return try UpgradeMessage(decoding: bytes)
    }

    private func participant(_ role: UpgradeParticipant.Role, of commit: String) throws -> UpgradeParticipant {
        let output = try recorded("version", of: commit) + "\n"
        return try #require(UpgradeParticipant(role, pid: 4711, versionOutput: output))
    }

    private func guardInState(of commit: String) throws -> UpgradeParticipant {
        let identity: GuardPIDAndVersion? =
            if case .state(let state) = try message("state", of: commit) { state.guardWatch?.identity } else { nil }
        return UpgradeParticipant(try #require(identity))
    }

    private func newProcess(of commit: String) throws -> UpgradeParticipant {
        let version: String? =
            if case .prepared(let version) = try message("prepared", of: commit) { version } else { nil }
        return UpgradeParticipant(.newProcess, pid: 4711, version: try #require(version))
    }

    private func refusal(_ participants: UpgradeParticipant...) -> String {
        UpgradeParticipant.refusal(among: participants) ?? "none"
    }

    /// `systemctl reload` runs the new `gwnode upgrade` against the old node, and the new process reads the offer first.
    @Test(arguments: older)
    func getsAsFarAsTheRefusal(commit: String, version: String) throws {
        let node = try JSONDecoder().decode(NodeDocument.self, from: Data(try recorded("node", of: commit).utf8))
        #expect(node.version == version)
        #expect(try message("offer", of: commit) == message("offer", of: Self.previous))
    }

    @Test(arguments: older)
    func anOlderProcessGoesThroughThePreviousRelease(commit: String, version: String) throws {
        let text = try refusal(participant(.guardProcess, of: commit), participant(.oldProcess, of: commit))
        #expect(text.contains("this node runs \(version): upgrade all nodes to 0.4.0 first"))
        #expect(text.hasSuffix("stop all nodes and start them with \(gwnodeVersion)"))
    }

    @Test(arguments: older)
    func anOlderGuardNeedsARestart(commit: String, version: String) throws {
        let old = try participant(.oldProcess, of: Self.previous)
        let replaced = try participant(.replacedProcess, of: commit)
        for found in try [participant(.guardProcess, of: commit), guardInState(of: commit)] {
            #expect(refusal(old, replaced, found).hasSuffix("version \(version): drain the node, then restart it once"))
        }
    }

    @Test(arguments: older)
    func anOlderReplacedProcessHasToEnd(commit: String, version: String) throws {
        let text = try refusal(participant(.oldProcess, of: Self.previous), participant(.replacedProcess, of: commit))
        #expect(text.contains("process 4711 of version \(version)") && text.contains("wait until it has ended"))
    }

    @Test(arguments: older)
    func anOlderProgramCannotTakeOver(commit: String, version: String) throws {
        let text = try refusal(newProcess(of: commit))
        #expect(text.hasSuffix("has version \(version): install 0.4.0 or later"))
    }

    @Test func acceptsThePreviousReleaseInEveryRole() throws {
        let text = try refusal(
            participant(.oldProcess, of: Self.previous), participant(.replacedProcess, of: Self.previous),
            guardInState(of: Self.previous), newProcess(of: Self.previous))
        #expect(text == "none")
    }

    @Test(arguments: [gwnodeVersion, "0.4.1", "0.10.0", "1.0.0-rc1"])
    func acceptsLaterVersions(version: String) {
        #expect(refusal(UpgradeParticipant(.oldProcess, pid: 4711, version: version)) == "none")
    }

    @Test func ignoresOtherPrograms() {
        #expect(UpgradeParticipant(.replacedProcess, pid: 4711, versionOutput: "podman version 0.3.1\n") == nil)
    }

    @Test(arguments: [UpgradeParticipant.Role.oldProcess, .guardProcess, .replacedProcess, .newProcess])
    func noRefusalMakesTheInstallationRestartTheService(role: UpgradeParticipant.Role) throws {
        let patterns = try Self.read("packaging/service/after-install").split(separator: "\n").filter {
            $0.hasSuffix("\"*) ;;")
        }
        let text = try refusal(participant(role, of: "1ecded7"))
        let wordings = patterns.map { $0.split(separator: "\"")[1] }
        #expect(wordings.count == 2 && wordings.allSatisfy { !text.contains($0) })
    }
}
