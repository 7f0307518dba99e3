import Glibc
import Node
import Posix
import Testing
import gwnode

@Suite final class TestCommandTests {
    private let directory: String

    init() throws {
        var template = Array("/tmp/gwnode-test-XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }

    deinit { _ = try? ChildProcess("/bin/rm", ["-rf", directory]).wait() }

    private func run(cases: String?, options: [String] = [], hasMainFile: Bool = true) throws {
        let files = [
            "tests.json5": cases,
            "gateway.json5": hasMainFile ? "{ listeners: [{ name: 'web', port: 80 }], routes: [] }" : nil,
            "shop.json5": "{ routes: [{ name: 'cart', path: '/cart', respond: { status: 204 } }] }",
        ].compactMapValues { $0 }
        for (name, text) in files { try CommandLineFileIO.write(Array(text.utf8), to: "\(directory)/\(name)") }
        try CommandList.parse(["test"] + files.keys.map { "\(directory)/\($0)" } + options).run()
    }

    @Test func findsTheMainFileThePartsAndTheCasesInAnyOrder() throws {
        try run(cases: "{ cases: [{ request: 'http://a/cart', expect: { route: 'shop/cart', status: 204 } }] }")
    }

    @Test(arguments: ["http", "https"])
    func checksAPartWithoutTheMainFile(scheme: String) throws {
        let cases = "{ cases: [{ request: '\(scheme)://a/cart', expect: { route: 'sales/cart', status: 204 } }] }"
        try run(cases: cases, options: ["--part", "sales"], hasMainFile: false)
        #expect(throws: CommandError.self) { try self.run(cases: cases, hasMainFile: false) }
    }

    @Test(arguments: [
        "request: 'http://a/other', expect: { status: 404 }",
        "request: { url: 'http://a/cart', headers: { 'Content-Length': '9000000000' } }, expect: { status: 413 }",
        "request: { url: 'http://a/cart', certificate: 'CN=anna' }, expect: { status: 204 }",
    ])
    func doesNotGuessWhatTheMainFileDecides(keys: String) throws {
        let (cases, options) = ("{ cases: [{ \(keys) }] }", ["--part", "shop"])
        let error = #expect(throws: CommandError.self) {
            try self.run(cases: cases, options: options, hasMainFile: false)
        }
        #expect(error == CommandError(.failure, "1 of 1 case failed"))
        try run(cases: cases, options: options)
    }

    @Test(arguments: [nil, "", "{}", "{ case: [] }"])
    func failsWithoutCases(text: String?) {
        #expect(#expect(throws: CommandError.self) { try self.run(cases: text) }?.code == .failure)
    }

    @Test func reportsAFailureAsJUnitXML() throws {
        let cases = #"""
            { cases: [{ name: '<a> & "b" \uffff', request: 'http://a/cart', expect: { status: 204 } },
              { name: '<a> & "b" \uffff', request: 'http://a/none', expect: { status: 204 } }] }
            """#
        let error = #expect(throws: CommandError.self) {
            try self.run(cases: cases, options: ["--junit", "\(self.directory)/report.xml"])
        }
        #expect(error == CommandError(.failure, "1 of 2 cases failed"))
        let report = String(decoding: try CommandLineFileIO.read("\(directory)/report.xml"), as: UTF8.self)
        #expect(report.contains(#"tests="2" failures="1""#))
        #expect(report.contains(#"<testcase name="&lt;a&gt; &amp; &quot;b&quot; \u{ffff} (2)""#))
        #expect(
            report.contains(#"<failure message="expected 204 from the gateway, but the gateway responds with 404">"#))
        #expect(report.contains("tests.json5:2: ") && report.contains("no route matches the request"))
    }
}
