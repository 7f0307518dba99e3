import Admin
import HTTP
import Model
import Node
import Posix
import Synchronization
import Testing
import gwnode

private let one = AdminAddress.tcp(HostPort(host: "10.0.0.1", port: 1))
private let two = AdminAddress.tcp(HostPort(host: "10.0.0.2", port: 2))

/// A fake transport that returns a fixed result for each node and records which nodes were contacted.
private final class ScriptedNodes: Sendable {
    typealias ScriptedResult = Result<AdminClientResponse, AdminExchangeError>

    private let results: [AdminAddress: ScriptedResult]
    private let contactedNodes = Lock<[AdminAddress]>([])

    init(_ results: [AdminAddress: ScriptedResult]) { self.results = results }

    var contacted: [AdminAddress] { contactedNodes.withLock { $0 } }

    var client: ClusterAdminClient {
        ClusterAdminClient(addresses: [one, two]) { _, address throws(AdminExchangeError) in
            self.contactedNodes.withLock { $0.append(address) }
            return try self.results[address]!.get()
        }
    }
}

private func response(_ status: UInt16, _ body: [UInt8] = []) -> ScriptedNodes.ScriptedResult {
    .success(AdminClientResponse(status: status, entityTag: nil, body: body))
}

private func document(_ status: StatusDocument) -> ScriptedNodes.ScriptedResult {
    response(200, AdminResponse.json(status).body)
}

private func problem(_ status: UInt16, _ detail: String, _ problems: [String]? = nil) -> ScriptedNodes.ScriptedResult {
    response(status, AdminResponse.problem(status, detail, problems: problems).body)
}

private let read = AdminClientRequest(method: .get, target: "/v1/config", timeout: .seconds(1))
private let write = AdminClientRequest(method: .put, target: "/v1/config", timeout: .seconds(1))

@Suite struct ClusterClientTests {
    @Test func deadNodesAreSkipped() throws {
        let nodes = ScriptedNodes([one: .failure(.notSent("refused")), two: document(try SampleStatus.healthy())])
        #expect(try nodes.client.status() == SampleStatus.healthy())
        #expect(nodes.contacted == [one, two])
    }

    /// The status of an isolated node must not hide that the rest of the cluster works.
    @Test func prefersStatusOfNodeWithQuorum() throws {
        var isolated = try SampleStatus.degraded()
        isolated.quorum = false
        let both = ScriptedNodes([one: document(isolated), two: document(try SampleStatus.healthy())])
        #expect(try both.client.status().quorum)
        let alone = ScriptedNodes([one: document(isolated), two: .failure(.noResponse("response timed out"))])
        #expect(try alone.client.status() == isolated)
    }

    @Test func unreachableErrorListsEveryNode() {
        let nodes = ScriptedNodes([one: .failure(.notSent("refused")), two: response(200, Array("<html>".utf8))])
        let failure = #expect(throws: CommandError.self) { try nodes.client.status() }
        #expect(failure?.code == .unreachable)
        #expect(
            failure?.lines == [
                "no node answered (10.0.0.1:1: refused; 10.0.0.2:2: not the admin API of gwnode 0.4.0 or later (HTTP status 200)); "
                    + "is a node running, and is --admin or GWNODE_ADMIN correct?"
            ])
    }

    @Test func passesValidationErrorsThroughUnchanged() {
        let lines = ["g.json5:1:2: routes: missing; add it", "g.json5:3:4: x: y; z"]
        let nodes = ScriptedNodes([one: problem(422, "two problems", lines), two: response(200)])
        #expect(throws: CommandError(.failure, lines: lines)) { try nodes.client.send(write) }
        #expect(nodes.contacted == [one])
    }

    @Test func doesNotRetryWriteWithUnknownOutcome() {
        let nodes = ScriptedNodes([one: .failure(.noResponse("response timed out")), two: response(200)])
        let failure = #expect(throws: CommandError.self) { try nodes.client.send(write) }
        #expect(
            failure?.lines == [
                "10.0.0.1:1: response timed out; the command may or may not have taken effect, see `gwnode status`"
            ])
        #expect(nodes.contacted == [one])
    }

    @Test func retriesReadOnNextNode() throws {
        let nodes = ScriptedNodes([one: .failure(.noResponse("response timed out")), two: response(200)])
        #expect(try nodes.client.send(read).status == 200)
    }

    @Test func triesNextNodeWhenOneHasNoQuorum() throws {
        let nodes = ScriptedNodes([one: problem(503, "no leader"), two: response(200)])
        #expect(try nodes.client.send(write).status == 200)
        let none = ScriptedNodes([one: problem(503, "no leader"), two: .failure(.notSent("refused"))])
        #expect(throws: CommandError(.noQuorum, "10.0.0.1:1: no leader")) { try none.client.send(write) }
    }
}
