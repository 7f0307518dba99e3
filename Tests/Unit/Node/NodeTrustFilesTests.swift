import Node
import Raft
import Testing

@Suite struct NodeTrustFilesTests {
    @Test func readsTheSampleOfTrustedPeers() throws {
        let tests = #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let settings = try #require(
            try NodeTrustFiles(dataDirectory: "/\(tests)/Corpus/released/ffbff27").loadSettings())
        #expect(settings.usesIssuedCertificate && settings.policy.plaintext == .refused)
        #expect(settings.policy.keys?[NodeID(1)]?.count == 1)
    }
}
