import Node
import Testing
import gwnode

private let gateway = """
    {listeners: [{name: "web", port: 8080}], routes: [], upstreams: []}
    """

private func node(_ listen: String) -> String {
    """
    {
      cluster: "demo", node: {id: 1, name: "gw1"}, dataDirectory: "data", gatewayFile: "gateway.json5",
      listen: {\(listen): "127.0.0.1:8081"},
      peers: [{id: 1, name: "gw1", raft: "127.0.0.1:8101", admin: "127.0.0.1:8091"}],
    }
    """
}

private func validate(_ text: String, other: String? = gateway) -> ValidateCommand.ValidationResult {
    ValidateCommand.validate(Array(text.utf8), file: "dir/f.json5") { path throws(CommandError) in
        guard path == "dir/gateway.json5", let other else { throw CommandError(.failure, "no \(path)") }
        return Array(other.utf8)
    }
}

@Suite struct ValidateCommandTests {
    @Test func acceptsValidGatewayFile() {
        #expect(validate(gateway).summary == "valid gateway file: 1 listener, 0 routes, 0 upstreams")
        #expect(validate(gateway).problems == [])
    }

    @Test func acceptsValidNodeFile() {
        #expect(validate(node("web")).summary == "valid node file: node 1 (gw1) of 1 peer")
        #expect(validate(node("web"), other: nil).problems == [])
    }

    @Test func nodeFileIsComparedWithItsGatewayFile() {
        let problems = validate(node("wbe")).problems
        #expect(problems.count == 1)
        #expect(problems[0].hasPrefix("dir/f.json5: listen.wbe: the gateway file has no such listener"))
    }

    @Test(arguments: ["", "[", "3", "{unknown: 1}", "{cluster: 3}"])
    func problemsIncludeFileAndLine(_ text: String) {
        let problems = validate(text).problems
        #expect(!problems.isEmpty)
        #expect(problems.allSatisfy { $0.hasPrefix("dir/f.json5:1:") })
    }
}
