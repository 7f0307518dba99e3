import Configuration
import Model
import Posix
import Testing

/// Tests that editing one backend in the configuration text changes that backend and nothing else.
@Suite struct BackendEditTests {
    private static func key(_ address: String, upstream: String = "app") -> BackendKey {
        BackendKey(upstream: upstream, address: SocketAddress(address)!)
    }

    private static func file(_ backends: String) -> String {
        """
        // what we serve
        {
            listeners: [{ name: "web", port: 8080 }], routes: [{ path: "/", upstream: "app" }],
            upstreams: [
                { name: "other", backends: [{ address: "10.0.0.1:80" }] },
                { name: "app", /* ours */ backends: \(backends), health: { type: "none" } },
            ],
        }
        """
    }

    private static let lines = """
        [
                    // the first, always there
                    { address: "10.0.0.1:80" }, // in rack 1
                    { 'address': '10.0.0.2:80', weight: 0x5 } // and, in rack 2
                ]
        """

    private static let added = """
        [
                    // the first, always there
                    { address: "10.0.0.1:80" }, // in rack 1
                    { 'address': '10.0.0.2:80', weight: 0x5 }, // and, in rack 2
                    { address: "10.0.0.3:80", weight: 7 },
                ]
        """

    private static let removed = """
        [
                    // the first, always there
                    { 'address': '10.0.0.2:80', weight: 0x5 } // and, in rack 2
                ]
        """

    @Test(arguments: [
        (BackendConfigurationEdit.put(key("10.0.0.3:80"), weight: 7), lines, added),
        (
            .put(key("10.0.0.4:80"), weight: nil), added,
            added.replacing("7 },", with: "7 },\n            { address: \"10.0.0.4:80\" },")
        ),
        (.put(key("10.0.0.2:80"), weight: 6), lines, lines.replacing("0x5", with: "6")),
        (.put(key("10.0.0.1:80"), weight: 6), lines, lines.replacing("1:80\" }", with: "1:80\", weight: 6 }")),
        (.remove(key("10.0.0.1:80")), lines, removed),
        (
            .remove(key("10.0.0.2:80")), #"[{address:"10.0.0.1:80"},{address:"10.0.0.2:80"}]"#,
            #"[{address:"10.0.0.1:80"},]"#
        ),
        (
            .remove(key("10.0.0.1:80")), #"[{address:"10.0.0.1:80"}, {address:"10.0.0.2:80"}]"#,
            #"[{address:"10.0.0.2:80"}]"#
        ),
        (
            .put(key("10.0.0.2:80"), weight: nil), #"[{address:"10.0.0.1:80"}]"#,
            #"[{address:"10.0.0.1:80"}, { address: "10.0.0.2:80" }]"#
        ),
        (.put(key("[fd00::1]:80"), weight: nil), "[]", #"[{ address: "[fd00::1]:80" }]"#),
        (.remove(key("10.0.0.1:80")), "[{address: '10.0.0.1:80'}]", "[]"),
        (.remove(key("10.0.0.1:80")), "['10.0.0.1:80', '10.0.0.2:80']", "['10.0.0.2:80']"),
        (
            .put(key("10.0.0.2:80"), weight: nil), "['10.0.0.1:80']",
            "['10.0.0.1:80', { address: \"10.0.0.2:80\" }]"
        ),
        (.put(key("10.0.0.1:80"), weight: 3), "['10.0.0.1:80']", "[{ address: '10.0.0.1:80', weight: 3 }]"),
        (.put(key("10.0.0.1:80"), weight: 3), "'http://10.0.0.1'", "{ address: 'http://10.0.0.1', weight: 3 }"),
        (.put(key("10.0.0.2:80"), weight: nil), "'10.0.0.1:80'", "['10.0.0.1:80', { address: \"10.0.0.2:80\" }]"),
        (
            .put(key("10.0.0.1:80"), weight: 3), "{ address: '10.0.0.1:80', weight: null }",
            "{ address: '10.0.0.1:80', weight: 3 }"
        ),
        (.remove(key("10.0.0.1:80")), "'10.0.0.1:80'", "[]"),
        (
            .put(key("10.0.0.2:443"), weight: nil), "['https://10.0.0.1']",
            "['https://10.0.0.1', { address: \"https://10.0.0.2:443\" }]"
        ),
        (.remove(key("10.0.0.1:443")), "['https://10.0.0.1']", "[], tls: {}"),
        (.remove(key("10.0.0.1:443")), "'https://10.0.0.1', tls: null", "[], tls: {}"),
        (
            .put(key("10.0.0.2:80"), weight: nil), "[\r\n '10.0.0.1:80',\r\n]",
            "[\r\n '10.0.0.1:80',\r\n { address: \"10.0.0.2:80\" },\r\n]"
        ),
    ])
    func changesOnlyTheEditedBackend(edit: BackendConfigurationEdit, before: String, after: String) throws {
        let edited = try #require(try edit.applied(to: Self.file(before)))
        #expect(edited == Self.file(after))
        _ = try GatewayConfiguration.read(Array(edited.utf8), file: "edited")
    }

    @Test func redundantEditChangesNothing() throws {
        #expect(
            try BackendConfigurationEdit.put(Self.key("10.0.0.1:80"), weight: nil).applied(to: Self.file(Self.lines))
                == nil)
        #expect(
            try BackendConfigurationEdit.put(Self.key("10.0.0.2:80"), weight: 5).applied(to: Self.file(Self.lines))
                == nil)
    }

    @Test func explainsFileWithoutUpstreams() {
        let text = "{ routes: [{ path: '/', upstream: '10.0.0.1:80' }] }"
        #expect(throws: BackendConfigurationEdit.EditError.unnamedUpstream("10.0.0.1:80")) {
            try BackendConfigurationEdit.remove(Self.key("10.0.0.1:80", upstream: "10.0.0.1:80")).applied(to: text)
        }
        #expect(throws: BackendConfigurationEdit.EditError.unknownUpstream("app", known: [])) {
            try BackendConfigurationEdit.remove(Self.key("10.0.0.1:80")).applied(to: text)
        }
    }

    @Test func unknownNameErrorListsKnownNames() {
        let text = Self.file(Self.lines)
        #expect(throws: BackendConfigurationEdit.EditError.unknownUpstream("aqp", known: ["other", "app"])) {
            try BackendConfigurationEdit.remove(Self.key("10.0.0.1:80", upstream: "aqp")).applied(to: text)
        }
        let unknown = Self.key("10.0.0.9:80")
        #expect(
            throws: BackendConfigurationEdit.EditError.unknownBackend(unknown, known: ["10.0.0.1:80", "10.0.0.2:80"])
        ) {
            try BackendConfigurationEdit.remove(unknown).applied(to: text)
        }
        #expect(throws: BackendConfigurationEdit.EditError.unreadable) {
            try BackendConfigurationEdit.remove(unknown).applied(to: "{")
        }
    }

    /// After any sequence of additions and removals, the text is a valid file with exactly the expected backends.
    @Test(arguments: 1...20)
    func anySequenceOfEditsKeepsFileValid(seed: UInt64) throws {
        var random = RandomSource(seed: seed)
        var text = Self.file(seed % 2 == 0 ? Self.lines : "[{address: '10.0.0.1:80'}, {address: '10.0.0.2:80'}]")
        var expected: [BackendAddress: Int] = [BackendAddress("10.0.0.1:80")!: 1]
        expected[BackendAddress("10.0.0.2:80")!] = seed % 2 == 0 ? 5 : 1
        for _ in 0..<30 {
            let key = Self.key("10.0.0.\(1 + random.below(5)):80")
            if random.below(3) == 0, expected[key.address] != nil {
                text = try BackendConfigurationEdit.remove(key).applied(to: text) ?? text
                expected[key.address] = nil
            } else {
                let weight = Int(1 + random.below(9))
                text = try BackendConfigurationEdit.put(key, weight: weight).applied(to: text) ?? text
                expected[key.address] = weight
            }
            let upstream = try GatewayConfiguration.read(Array(text.utf8), file: "edited").upstreams[1]
            let found = Dictionary(uniqueKeysWithValues: upstream.backends.map { ($0.address, $0.weight) })
            #expect(found == expected)
        }
        #expect(text.contains("// what we serve") && text.contains("/* ours */"))
    }
}
