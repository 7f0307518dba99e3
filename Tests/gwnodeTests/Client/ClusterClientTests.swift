import Gateway
import Posix
import Synchronization
import Testing
import gwnode

private let one = AdminAddress.tcp(HostPort(host: "10.0.0.1", port: 1))
private let two = AdminAddress.tcp(HostPort(host: "10.0.0.2", port: 2))

/// A fake transport that returns a fixed result for each node and records which nodes were contacted.
private final class ScriptedNodes: Sendable {
    typealias ScriptedResult = Result<AdminClientResponse, AdminExchangeError>

    private let replies: [AdminAddress: ScriptedResult]
    private let askedNodes = Mutex<[AdminAddress]>([])

    init(_ replies: [AdminAddress: ScriptedResult]) { self.replies = replies }

    var asked: [AdminAddress] { askedNodes.withLock { $0 } }

    var client: ClusterClient {
        ClusterClient(addresses: [one, two]) { _, address throws(AdminExchangeError) in
            self.askedNodes.withLock { $0.append(address) }
            return try self.replies[address]!.get()
        }
    }
}

private func answer(_ status: UInt16, _ body: [UInt8] = []) -> ScriptedNodes.ScriptedResult {
    .success(AdminClientResponse(status: status, entityTag: nil, body: body))
}

private func document(_ status: StatusDocument) -> ScriptedNodes.ScriptedResult { answer(200, AdminResponse.json(status).body) }

private func problem(_ status: UInt16, _ detail: String, _ problems: [String]? = nil) -> ScriptedNodes.ScriptedResult {
    answer(status, AdminResponse.problem(status, detail, problems: problems).body)
}

private let read = AdminClientRequest(method: .get, target: "/v1/config", timeout: .seconds(1))
private let write = AdminClientRequest(method: .put, target: "/v1/config", timeout: .seconds(1))

@Suite struct ClusterClientTests {
    @Test func deadNodesAreSkipped() throws {
        let script = ScriptedNodes([one: .failure(.notSent("refused")), two: document(try SampleStatus.healthy())])
        #expect(try script.client.status() == SampleStatus.healthy())
        #expect(script.asked == [one, two])
    }

    /// The status of an isolated node must not hide that the rest of the cluster works.
    @Test func aNodeWithQuorumIsBelievedFirst() throws {
        var isolated = try SampleStatus.degraded()
        isolated.quorum = false
        let both = ScriptedNodes([one: document(isolated), two: document(try SampleStatus.healthy())])
        #expect(try both.client.status().quorum)
        let alone = ScriptedNodes([one: document(isolated), two: .failure(.noAnswer("response timed out"))])
        #expect(try alone.client.status() == isolated)
    }

    /// An older node would ignore the option that it does not know, and report success.
    @Test func olderNodesAreNotAskedForWhatTheyLack() throws {
        var old = try SampleStatus.healthy()
        old.featureLevel = nil
        var new = old
        new.featureLevel = 1
        let mixed = ScriptedNodes([one: document(old), two: document(new)])
        _ = try mixed.client.askingNewNodes(for: "--message").status()
        #expect(mixed.asked == [one, two, two])
        let none = ScriptedNodes([one: document(old), two: document(old)])
        #expect(throws: CommandError.self) { try none.client.askingNewNodes(for: "--message") }
    }

    @Test func nobodyReachableNamesEveryNode() {
        let script = ScriptedNodes([one: .failure(.notSent("refused")), two: answer(200, Array("<html>".utf8))])
        let failure = #expect(throws: CommandError.self) { try script.client.status() }
        #expect(failure?.code == .unreachable)
        #expect(
            failure?.lines == [
                "no node answered (10.0.0.1:1: refused; 10.0.0.2:2: not a gwnode admin API (HTTP status 200)); "
                    + "is a node running, and is --admin or GWNODE_ADMIN correct?"
            ])
    }

    @Test func validatorsLinesAreLeftAsTheyAre() {
        let lines = ["g.json5:1:2: routes: missing; add it", "g.json5:3:4: x: y; z"]
        let script = ScriptedNodes([one: problem(422, "two problems", lines), two: answer(200)])
        #expect(throws: CommandError(.failure, lines: lines)) { try script.client.ask(write) }
        #expect(script.asked == [one])
    }

    @Test func aWriteIsNotRepeatedWhenItMayHaveBeenDone() {
        let script = ScriptedNodes([one: .failure(.noAnswer("response timed out")), two: answer(200)])
        let failure = #expect(throws: CommandError.self) { try script.client.ask(write) }
        #expect(
            failure?.lines == [
                "10.0.0.1:1: response timed out; the command may or may not have taken effect, see `gwnode status`"
            ])
        #expect(script.asked == [one])
    }

    @Test func aReadIsRepeated() throws {
        let script = ScriptedNodes([one: .failure(.noAnswer("response timed out")), two: answer(200)])
        #expect(try script.client.ask(read).status == 200)
    }

    @Test func anotherNodeMayHaveTheQuorum() throws {
        let script = ScriptedNodes([one: problem(503, "no leader"), two: answer(200)])
        #expect(try script.client.ask(write).status == 200)
        let none = ScriptedNodes([one: problem(503, "no leader"), two: .failure(.notSent("refused"))])
        #expect(throws: CommandError(.noQuorum, "10.0.0.1:1: no leader")) { try none.client.ask(write) }
    }
}
