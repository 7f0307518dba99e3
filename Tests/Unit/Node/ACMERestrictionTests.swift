import HTTP
import Node
import TLS
import Testing

/// These tests rely on the environment that the harness sets. They only compare text and open no connection.
@Suite struct ACMERestrictionTests {
    @Test(arguments: ["https://ca.test/dir", "https://localhost.test/dir", "https://192.0.2.1:14000/dir"])
    func otherHostsAreRefused(text: String) throws {
        let directory = try #require(HTTPURL(text))
        #expect(throws: TLSError("\(text) is not on loopback; unset GWNODE_ACME_LOOPBACK_ONLY to use it")) {
            try ACMETestLoopbackRestriction.check(directory)
        }
    }

    @Test(arguments: ["https://localhost:14000/dir", "http://127.0.0.2/dir", "https://[::1]:14000/dir"])
    func loopbackIsAllowed(text: String) throws {
        try ACMETestLoopbackRestriction.check(try #require(HTTPURL(text)))
    }
}
