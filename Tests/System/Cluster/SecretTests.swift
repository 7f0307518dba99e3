import Admin
import FoundationEssentials
import Glibc
import HTTP
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    @Suite struct SecretTests {
        private static let values = ["first-Qx7vTn2LpW9zKd4R", "second-Hs5bYc8MfJ3gVa6E"]
        private static let passphrase = "passphrase-Zr4kNw7Dq"

        /// Responds with the index of the secret that it receives, so that no response contains the secret itself.
        private func makeBackend() throws -> ScriptedBackend {
            try ScriptedBackend { request in
                let index = Self.values.firstIndex { request.contains("Authorization: Bearer \($0)\r\n") }
                return "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n\(index ?? 9)"
            }
        }

        private func gatewayFile(_ cluster: TestCluster, _ backend: ScriptedBackend, port: UInt16? = nil) -> String {
            let route =
                #"{ path: "/chat", upstream: "chat", requestHeaders: { set: { Authorization: "Bearer ${secret:chat}" } } }"#
            let upstream = #"{ name: "chat", backends: ["\#(backend.address)"], sticky: { secret: "${secret:chat}" } }"#
            let listener = port.map { #"{ name: "secure", port: \#($0), tls: { certificates: ["shop"] } }, "# } ?? ""
            return cluster.gatewayFile().replacing("routes: [", with: "routes: [\(route), ")
                .replacing("upstreams: [", with: "upstreams: [\(upstream), ")
                .replacing("listeners: [", with: "listeners: [\(listener)")
        }

        @Test func secretsAreServedNeverShownAndSurviveRotationAndRestore() throws {
            let (cluster, backend, port) = (try TestCluster(backends: 1), try makeBackend(), freePort())
            defer { backend.stop() }
            try cluster.secureWithCertificates()
            let text = gatewayFile(cluster, backend, port: port)
            let early = try cluster.apply(text: text).output
            #expect(early.contains("no secret chat") && early.contains("no certificate shop"), "\(early)")
            try cluster.expectSuccess(cluster.setting("chat", to: Self.values[0]))
            try cluster.addCertificate("old")
            try cluster.applyAndWait(text)
            try cluster.waitUntilAllWorkersRespond("/chat") { $0.body == "0" }
            try cluster.waitForCertificate("old", port: port)

            try cluster.expectSuccess(cluster.setting("chat", to: Self.values[1]))
            try cluster.addCertificate("new")
            try cluster.waitUntilAllWorkersRespond("/chat") { $0.body == "1" }
            try cluster.waitForCertificate("new", port: port)
            for (arguments, message) in [
                (try cluster.setting("chat", to: Self.values[0] + "\r\nX-Admin: 1"), "only printable ASCII"),
                (["secrets", "set", "chat", Self.values[0]], "other users can see"),
                (["secrets", "remove", "chat"], "the configuration uses the secret chat"),
                (["certificates", "remove", "shop"], "the configuration uses the certificate shop"),
                (["certificates", "add", "shop", cluster.path("old.crt"), cluster.path("new.key")], "does not match"),
            ] {
                let (status, output) = try cluster.runWithRetries(arguments)
                #expect(status != 0 && output.contains(message), "\(output)")
            }

            let oldKey = try cluster.text(of: "data/gw1/encryption.key")
            let load = try LoadProbe(cluster.nodes[1].proxy)
            _ = try cluster.runWithRetries(["encryption-key", "rotate"])
            let newKey = eventually { () -> String? in
                let keys = Set((1...3).map { try? cluster.text(of: "data/gw\($0)/encryption.key") })
                guard keys.count == 1, !keys.contains(oldKey), cluster.isResealed else { return nil }
                return keys.first ?? nil
            }
            #expect(load.stop().failures.isEmpty)
            let key = try #require(newKey, "\(cluster.logs())")
            for id in 1...3 { #expect(!cluster.log(of: id).contains("cannot be decrypted"), "\(cluster.logs())") }

            let bare = try cluster.run(["snapshot", "save", cluster.path("bare")])
            #expect(bare.status == 1 && bare.output.contains("lacks the encryption key"), "\(bare)")
            #expect(try cluster.expectSuccess(["snapshot", "show", cluster.path("bare")]).contains("intact"))
            let passphrase = ["--passphrase-file", try cluster.input(Self.passphrase + "\n")]
            try cluster.expectSuccess(["consumers", "add", "anna"])
            try cluster.expectSuccess(["snapshot", "save", cluster.path("full")] + passphrase)
            let keyLines = try ["old.key", "new.key"].map { String(try cluster.text(of: $0).split(separator: "\n")[2]) }
            let confidential = Self.values + [Self.passphrase] + keyLines + [oldKey, key].map { String($0.dropLast()) }
            try cluster.expectNoOutput(contains: confidential)

            try cluster.destroyData()
            let wrong = try cluster.run(
                cluster.restoring(1, "full") + ["--passphrase-file", try cluster.input("wrong")])
            #expect(wrong.status == 1 && wrong.output.contains("does not open"), "\(wrong.output)")
            #expect(try cluster.run(cluster.restoring(1, "full")).output.contains("add --passphrase-file"))
            for id in 1...3 {
                try cluster.expectSuccess(cluster.restoring(id, "full") + passphrase + ["--token", "t"])
            }
            for id in 1...3 { try cluster.start(id) }
            try cluster.waitUntilAllWorkersRespond("/chat") { $0.body == "1" }
            try cluster.waitForCertificate("new", port: port)
            #expect(try cluster.expectSuccess(["consumers", "list"]).contains("anna"))
            try cluster.expectNoFile(contains: confidential)
        }

        @Test func nodeWithoutTheKeyIsUnfitUntilItIsImported() throws {
            let (cluster, backend) = (try TestCluster(backends: 1), try makeBackend())
            defer { backend.stop() }
            let key = try cluster.input(Base64.standard.encode([UInt8](repeating: 7, count: 32)))
            func importKey(_ id: Int) throws {
                try cluster.expectSuccess(["encryption-key", "import", key, "--config", cluster.path("gw\(id).json5")])
            }
            for id in 1...2 { try importKey(id) }
            let set = try cluster.setting("chat", to: Self.values[0])
            #expect(try eventually { try cluster.run(set, via: [1]).status == 0 ? true : nil } == true)
            try cluster.applyAndWait(gatewayFile(cluster, backend))
            #expect(try BlockingClient.get(cluster.nodes[2].proxy, "/chat").status == 503)
            try cluster.waitForStatus(containing: ["gw3: this node lacks the encryption key for 1 value", "scp 127."])
            let refusal = try eventually { () -> String? in
                guard try cluster.leader() != 3 else { return nil }
                let output = try cluster.run(["leader", "transfer", "--to", "gw3"]).output
                return output.contains("it lacks the encryption key") ? output : nil
            }
            #expect(refusal != nil, "\(cluster.logs())")
            try importKey(3)
            try cluster.waitUntilAllWorkersRespond("/chat") { $0.body == "0" }
        }

        @Test func restoreWithoutTheKeyMakesANewOneAndAcceptsTheOldOneLater() throws {
            let (cluster, backend) = (try TestCluster(nodes: 1, backends: 1), try makeBackend())
            defer { backend.stop() }
            try cluster.expectSuccess(cluster.setting("chat", to: Self.values[0]))
            try cluster.applyAndWait(gatewayFile(cluster, backend))
            try cluster.expectSuccess(["snapshot", "save", cluster.path("bare"), "--key-saved-separately"])
            #expect(try cluster.expectSuccess(["snapshot", "show", cluster.path("bare")]).contains("not included"))
            let key = try cluster.input(try cluster.text(of: "data/gw1/encryption.key"))
            try cluster.destroyData()
            #expect(try cluster.expectSuccess(cluster.restoring(1, "bare")).contains("encryption key is not restored"))
            try cluster.start(1)
            try cluster.waitForStatus(containing: ["gwnode secrets set chat"])
            try cluster.expectSuccess(cluster.setting("other", to: "a"))
            try cluster.expectSuccess(["encryption-key", "import", key, "--config", cluster.path("gw1.json5")])
            try cluster.waitUntilAllWorkersRespond("/chat") { $0.body == "0" }
            #expect(eventually { cluster.isResealed ? true : nil } == true, "\(cluster.logs())")
        }
    }
}

extension TestCluster {
    fileprivate func path(_ name: String) -> String { "\(directory)/\(name)" }

    func text(of name: String) throws -> String { try String(contentsOfFile: path(name), encoding: .utf8) }

    /// Writes a file that a command reads, and returns its path.
    fileprivate func input(_ text: String) throws -> String {
        let file = path("input-\(UInt64.random(in: 0 ... .max))")
        try replaceFile(file, with: Array(text.utf8))
        return file
    }

    fileprivate func setting(_ name: String, to value: String) throws -> [String] {
        ["secrets", "set", name, "--file", try input(value + "\n")]
    }

    fileprivate func restoring(_ id: Int, _ backup: String) -> [String] {
        ["snapshot", "restore", path(backup), "--config", path("gw\(id).json5"), "--yes"]
    }

    /// Runs a command that can be repeated until it succeeds, because an election may interrupt it.
    @discardableResult
    fileprivate func expectSuccess(_ arguments: [String]) throws -> String {
        var last = ""
        let output = try eventually { () -> String? in
            let (status, output) = try run(arguments)
            last = output
            return status == 0 ? output : nil
        }
        return try #require(output, "\(arguments): \(last)\n\(logs())")
    }

    func secureWithCertificates() throws {
        try expectSuccess(["certificates", "init", "--directory", path("secrets")])
        try expectSuccess(["certificates", "issue", path("gw1.json5"), "--directory", path("secrets")])
        for node in nodes { kill(node.id) }
        for node in nodes {
            try writeNodeFile(node.id, certifiedBy: "secrets")
            try start(node.id)
        }
        try waitUntilCaughtUp()
    }

    fileprivate func destroyData() throws {
        for node in nodes { kill(node.id) }
        try FileManager.default.removeItem(atPath: path("data"))
    }

    fileprivate func addCertificate(_ name: String) throws {
        let script = """
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=\(name).test \
              -keyout \(path(name)).key -out \(path(name)).crt
            """
        try #require(try run(["-c", script], program: "/bin/sh").status == 0)
        try expectSuccess(["certificates", "add", "--yes", "shop", path("\(name).key"), path("\(name).crt")])
    }

    fileprivate func waitForCertificate(_ name: String, port: UInt16) throws {
        let script = """
            timeout 20 openssl s_client -connect \(virtualAddress.ip):\(port) -CAfile \(path(name)).crt \
              -verify_return_error < /dev/null
            """
        let isServed = try eventually { try run(["-c", script], program: "/bin/sh").status == 0 ? true : nil }
        try #require(isServed == true, "\(logs())")
    }

    fileprivate func waitForStatus(containing texts: [String]) throws {
        var output = ""
        let isShown = try eventually { () -> Bool? in
            output = try run(["status"]).output
            return texts.allSatisfy { output.contains($0) } ? true : nil
        }
        try #require(isShown == true, "\(output)")
    }

    fileprivate var isResealed: Bool {
        guard let body = (try? BlockingClient.get(nodes[0].admin, "/v1/encryption-key"))?.body,
            let key = try? JSONDecoder().decode(EncryptionKeyDocument.self, from: Data(body.utf8))
        else { return false }
        return key.nextId == nil && key.sealedWithEarlierKeys.isEmpty
    }

    /// Searches every read of the admin API and the commands that format them, and then all files.
    fileprivate func expectNoOutput(contains confidential: [String]) throws {
        let url = "http://shop.test/chat"
        var outputs = ""
        // A watch never ends, and sends the same documents as the reads of status, events and live data.
        for operation in AdminOperation.allCases where operation.endpoint.method == .get && operation != .watch {
            let target = operation.endpoint.template.replacing("{upstream}", with: "chat").replacing("{", with: "")
                .replacing("}", with: "")
            for node in nodes {
                outputs += try BlockingClient.get(
                    node.admin, target + (operation == .explainRequest ? "?url=\(url)" : "")
                ).body
            }
        }
        #expect(outputs.contains("Bearer ${secret:chat}") && outputs.contains("gwnode_"), "the reads have succeeded")
        try replaceFile(path("responses"), with: Array(outputs.utf8))
        for command in [
            "status --wide", "explain \(url)", "config show", "config diff", "config history", "events", "secrets list",
            "certificates list", "encryption-key show", "snapshot show \(path("full"))",
        ] {
            #expect(try !run(command.split(separator: " ").map(String.init)).output.isEmpty)
        }
        try expectNoFile(contains: confidential)
    }

    /// Searches the logs, the data directories, the backups and the saved output of every command so far.
    fileprivate func expectNoFile(contains confidential: [String]) throws {
        let needles = confidential.flatMap {
            [Array($0.utf8)] + [Base64.standard.decode(Array($0.utf8))].compactMap(\.self)
        }
        var searched: [String] = []
        for name in try FileManager.default.subpathsOfDirectory(atPath: directory) {
            guard !name.hasPrefix("input-"), !name.hasSuffix(".key"), !name.contains("encryption.key"),
                let bytes = try? readFile(path(name), limit: 1 << 30)
            else { continue }
            searched.append(name)
            let leaked = needles.count { isFound($0, in: bytes) }
            #expect(leaked == 0, "\(name)")
        }
        for part in ["wal/", "gw1.log", "full", "command-"] { #expect(searched.contains { $0.contains(part) }) }
    }
}

/// Searches with memchr, because log segments are megabytes of zeros and tests are not optimized.
private func isFound(_ needle: [UInt8], in bytes: [UInt8]) -> Bool {
    let needle = Array(needle.drop { $0 == 0 })
    return bytes.withUnsafeBytes { bytes in
        guard let start = bytes.baseAddress else { return false }
        var offset = 0
        while let match = memchr(start + offset, Int32(needle[0]), bytes.count - offset) {
            offset = UnsafeRawPointer(match) - start
            if bytes[offset...].starts(with: needle) { return true }
            offset += 1
        }
        return false
    }
}
