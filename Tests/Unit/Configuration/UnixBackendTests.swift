import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct UnixBackendTests {
    private static func file(_ routes: String, backends: String = "") -> String {
        """
        { listeners: [{ name: "web", port: 80 }], routes: [\(routes)],
          upstreams: [{ name: "app", backends: [\(backends)] }] }
        """
    }

    private func load(_ text: String) throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration> {
        try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
    }

    private func node(_ keys: String) throws -> NodeConfiguration {
        let text = """
            { cluster: "c", node: { id: 1, name: "gw1" }, dataDirectory: "data", \(keys),
              peers: [{ id: 1, name: "gw1", raft: "127.0.0.1:8101", admin: "127.0.0.1:8091" }] }
            """
        return try NodeConfiguration.read(Array(text.utf8), file: "n")
    }

    @Test(arguments: [
        file(#"{ path: "/", upstream: "app" }"#, backends: #""unix:/run/app.sock""#),
        file(#"{ path: "/", upstream: "app" }"#, backends: #"{ address: "unix:///run/app.sock", weight: 2 }"#),
        file(#"{ path: "/", upstream: "unix:/run/app.sock" }"#),
        file(#"{ path: "/", upstream: "app", mirror: { upstream: "unix:/run/app.sock" } }"#),
    ])
    func readsSockets(text: String) throws {
        let loaded = try load(text)
        #expect(loaded.value.upstreams.flatMap(\.backends).map(\.address.description) == ["unix:/run/app.sock"])
    }

    @Test func aHostNamedUnixStaysAHost() throws {
        let loaded = try load(Self.file(#"{ path: "/", upstream: "unix:8080" }"#, backends: #""unix:8080""#))
        #expect(loaded.value.upstreams.flatMap(\.names).map(\.description) == ["unix:8080", "unix:8080"])
    }

    @Test(arguments: [
        ("/run/app.sock", "write unix:"), ("unix:app.sock", "absolute path"), ("unix:@app", "absolute path"),
        ("unix//run/app.sock", "write unix:"), ("http://unix:/run/app.sock", "write unix:"),
        ("unix:/run/app.sock:/api", "nothing after the path"), ("unix:/run/my app.sock", "character"),
        ("unix:/run/app/../x", "`..`"), ("unix:/", "slash at its end"),
        ("unix:/" + String(repeating: "a", count: 107), "108 bytes, and Linux allows 107"),
    ])
    func explainsMistakes(address: String, expected: String) {
        let files = [
            Self.file("{ path: '/', upstream: '\(address)' }"),
            Self.file("{ path: '/', upstream: 'app' }", backends: "'\(address)'"),
        ]
        for text in files {
            let error = #expect(throws: ConfigurationProblems.self) { try load(text) }
            #expect(error?.problems.map { $0.description.contains(expected) } == [true])
        }
    }

    @Test func refusesTwoSpellingsOfOneSocket() {
        let text = Self.file("{ path: '/', upstream: 'app' }", backends: "'unix:/a/b', 'unix:///a//b'")
        let error = #expect(throws: ConfigurationProblems.self) { try load(text) }
        #expect(error?.problems.first?.description.contains("listed twice") == true)
    }

    @Test func acceptedPathsAreNormalizedAndNeedNoEscaping() {
        var random = RandomSource(seed: 1)
        let pieces = ["/", "/", ".", "a", "b-", "\"", "\\", "\0", "é", "\u{301}", String(repeating: "x", count: 50)]
        var accepted = 0
        for _ in 0..<5_000 {
            let text = "unix:/" + (0..<random.below(7)).map { _ in pieces[Int(random.below(11))] }.joined()
            guard let socket = try? UnixSocketPath(address: text) else { continue }
            accepted += 1
            #expect(BackendAddress(socket.description) == .unix(socket))
            #expect(socket.path.utf8.count <= UnixSocket.maxPathLength && !(socket.path + "/").contains("/../"))
            #expect(socket.path.utf8.allSatisfy { 0x23...0x7e ~= $0 && $0 != UInt8(ascii: "\\") })
        }
        #expect(accepted > 100)
    }

    @Test func editsSocketsInTheFile() throws {
        let key = BackendKey(upstream: "app", address: BackendAddress("unix:/a/b")!)
        let text = Self.file("{ path: '/', upstream: 'app' }", backends: "'unix:///a/b'")
        let weighted = try #require(try BackendConfigurationEdit.put(key, weight: 3).applied(to: text))
        #expect(try load(weighted).value.upstreams[0].backends.map(\.weight) == [3])
        let removed = try #require(try BackendConfigurationEdit.remove(key).applied(to: weighted))
        #expect(try load(removed).value.upstreams[0].backends.isEmpty)
    }

    @Test func warnsAboutSocketsThatTheNodeRefuses() throws {
        let directory = try SocketDirectory()
        let node = try node("admin: 'unix:\(directory["run/admin"])', socketRoots: ['\(directory["run"])']")
        let backends = ["run/admin", "run/app", "runner"].map { "'\(directory.socket($0))'" }.joined(separator: ",")
        let gateway = try load(Self.file("{ path: '/', upstream: 'app' }", backends: backends)).value
        let start = "backends: gw1 sends no requests to unix:"
        #expect(
            node.warnings(about: gateway) == [
                "\(start)\(directory["run/admin"]): \(UnixConnectFailure.adminSocket)",
                "\(start)\(directory["runner"]): \(UnixConnectFailure.outsideRoots)",
            ])
    }
}
