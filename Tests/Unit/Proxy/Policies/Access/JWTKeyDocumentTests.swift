import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct JWTKeyDocumentTests {
    @Test func readsKeysFromCertificates() throws {
        let pki = try TestPKI()
        let pem = String(decoding: try readFile(pki.authorityFile, limit: 1 << 16), as: UTF8.self)
        let lines = pem.split(separator: "\n")
        let chain = #"{"keys":[{"kty":"EC","kid":"a","x5c":["\#(lines.dropFirst().dropLast().joined())"]}]}"#
        let map = #"{"a":"\#(lines.joined(separator: "\\n"))\n"}"#
        let documents = try [pem, chain, map].map { try JWTKeyDocument(Array($0.utf8)) }
        #expect(documents.map { $0.keys.hasKey(named: "a") } == [false, true, true])
        #expect(documents.allSatisfy { $0.keys.all.count == 1 })
        #expect(documents[1].keys.contains(documents[2].keys))
    }

    @Test func skipsKeysForOtherOperationsAndReportsTooMany() throws {
        let encrypting = TestIssuer().jwk.dropLast() + #", "key_ops": ["encrypt"]}"#
        #expect(try JWTKeyDocument(Array(encrypting.utf8)).keys.all.isEmpty)
        let many = "{keys: [\((0...64).map { TestIssuer(id: "\($0)").jwk }.joined(separator: ","))]}"
        #expect(try JWTKeyDocument(Array(many.utf8)).defect?.description == "only the first 64 keys are used")
    }

    @Test(arguments: [
        #"{"keys":[KEY]}"#, "\u{feff}{\"keys\":[KEY]}", #"{"keys":[KEY],"keys":[]}"#,
        "{keys: [KEY,], size: Infinity} // ours",
    ])
    func readsKeysFromJSONAndJSON5(form: String) throws {
        let text = form.split(separator: "KEY").joined(separator: TestIssuer(id: "a").jwk)
        #expect(try JWTKeyDocument(Array(text.utf8)).keys.hasKey(named: "a"))
    }

    @Test(arguments: [
        "", "{a:1}", "[1,]", "01", "1.", "+1", "0x1", "NaN", "[1]//", #""\x41""#, #""\ud800""#, "\"\t\"", "\u{feff}1",
        #"{"a":1,"\u0061":2}"#, String(repeating: "[", count: 10_000),
    ])
    func strictJSONRefuses(text: String) { #expect(JSONValue(Array(text.utf8)) == nil) }

    @Test func strictJSONWritesWhatItReads() {
        let text = #" { "b" : [ -0.5e+3 , true , null , [ ] ] , "a" : "\ud83d\ude00\n\"\/" } "#
        #expect(JSONValue(Array(text.utf8))?.text == #"{"a":"\ud83d\ude00\u000a\"/","b":[-0.5e+3,true,null,[]]}"#)
    }
}
