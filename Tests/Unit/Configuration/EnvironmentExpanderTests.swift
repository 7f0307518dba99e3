import Configuration
import Model
import Posix
import Testing

private let environment = [
    "HOST": "10.0.0.7", "PORT": "8080", "ON": "true", "WORD": "shop", "EMPTY": "", "SLY": "1, port: 2",
    "ODD": "a\"b'c\\d\n$${HOST} //", "_x1": "y",
]

private func expanded(_ text: String) throws(ConfigurationProblems) -> String {
    String(
        decoding: try EnvironmentExpander.resolve(Array(text.utf8), file: "f.json5") { environment[$0] },
        as: UTF8.self)
}

private func problems(_ text: String) -> [String] {
    do throws(ConfigurationProblems) {
        _ = try expanded(text)
        return []
    } catch {
        return error.problems.map(\.description)
    }
}

@Suite struct EnvironmentExpanderTests {
    @Test(arguments: [
        ("{ a: \"${HOST}:${PORT}\" }", "{ a: \"10.0.0.7:8080\" }"),
        ("{ a: '${WORD}${EMPTY}-${_x1}' }", "{ a: 'shop-y' }"),
        ("{ port: ${PORT}, b: ${ON} }", "{ port: 8080, b: true }"),
        ("{ a: ${GONE:-80}, b: ${PORT:-80}, c: '${EMPTY:-x}${GONE:-}' }", "{ a: 80, b: 8080, c: 'x' }"),
        (#"['${GONE:-http://{host}/\'}', '${WORD:-{a}}', '${GONE:-$}{a}']"#, #"['http://{host}/\'', 'shop', '\${a}']"#),
        // Text that is not a reference is preserved byte for byte.
        ("{ a: \"$5 {x} $\" } // ${GONE}\n/* ${GONE} ' */", "{ a: \"$5 {x} $\" } // ${GONE}\n/* ${GONE} ' */"),
        ("{ a: \"x\\\"${PORT}\", /*/ ${GONE} */ b: '//${PORT}' }", "{ a: \"x\\\"8080\", /*/ ${GONE} */ b: '//8080' }"),
        // Escaped references stand for the literal characters.
        ("{ a: \"$${PORT} \\${PORT}\" }", "{ a: \"\\${PORT} \\${PORT}\" }"),
    ])
    func substitutesVariables(text: String, result: String) throws {
        #expect(try expanded(text) == result)
    }

    @Test func valuesCannotEscapeTheirStrings() throws {
        for quote in ["\"", "'"] {
            let text = try expanded("[\(quote)<${ODD}>\(quote)]")
            let value = try JSON5Parser.parse(Array(text.utf8))
            guard case .array(let elements) = value.content else { throw SystemError("parse", text) }
            #expect(elements.map(\.content) == [.string("<\(environment["ODD"]!)>")])
        }
    }

    /// An expanded configuration can be read back from the cluster and applied again.
    @Test(arguments: ["[\"${ODD}\", '$${PORT}', ${PORT}, \"\\${X}\"] // ${X}", "[\"$${a\"]"])
    func expansionIsIdempotent(text: String) throws {
        let once = try expanded(text)
        #expect(try expanded(once) == once)
    }

    @Test func reportsUnsetVariableWithPosition() {
        #expect(
            problems("{\n  a: \"${GONE}\", b: \"${PORT}\",\n  c: '${GONE2}'\n}") == [
                "f.json5:2:7: environment: the environment variable GONE is not set; "
                    + "set it, or write $${GONE} for a literal ${GONE}",
                "f.json5:3:7: environment: the environment variable GONE2 is not set; "
                    + "set it, or write $${GONE2} for a literal ${GONE2}",
            ])
    }

    @Test(arguments: [
        "{ a: ${WORD} }", "{ port: ${SLY} }", "{ a: ${EMPTY} }", "{ a: \"${\" }", "{ a: \"${A-B}\" }",
        "{ a: \"${1}\" }", "{ a: '${A:-x' }", "{ a: ${GONE:-x} }", "{ a: '${A:-${PORT}}' }",
    ])
    func rejectsMalformedReferencesAndUnquotedText(text: String) {
        let found = problems(text)
        #expect(found.count == 1 && found[0].hasPrefix("f.json5:1:"))
        #expect(!found[0].contains("port: 2"), "a value may be a secret")
    }

    @Test func limitsExpandedSize() {
        let long = String(repeating: "x", count: 100_000)
        let text = "[\"" + String(repeating: "${LONG}", count: 100_000) + "\"]"
        #expect(throws: ConfigurationProblems.self) {
            try EnvironmentExpander.resolve(Array(text.utf8), file: "f") { _ in long }
        }
    }
}
