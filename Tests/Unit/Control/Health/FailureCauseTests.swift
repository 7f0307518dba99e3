import Glibc
import Model
import Posix
import State
import TLS
import Testing

@Suite struct FailureCauseTests {
    private static let causes: [(HealthProbeResult, FailureCause)] = [
        (.timedOut(after: .seconds(2)), .silent),
        (.failed(ECONNREFUSED), .refused), (.failed(ECONNRESET), .refused), (.closedWithoutResponse, .refused),
        (.unexpectedReply("-ERR max number of clients reached"), .full),
        (.unexpectedReply("the database system is shutting down"), .stopping),
        (.unexpectedReply("421 closing"), .stopping),
        (.unexpectedReply("role:slave 421"), .declined(status: nil)), (.unexpectedReply(nil), .declined(status: nil)),
        (.status(403, isExpected: false), .declined(status: 403)),
        (.status(421, isExpected: false), .declined(status: 421)),
        (.grpcHealth(isServing: false), .declined(status: nil)),
        (.programEnded(.exited(status: 1), output: "is shutting down"), .declined(status: nil)),
        (.programEnded(.killed(signal: SIGKILL), output: "status 503"), .other),
        (.failed(ETIMEDOUT), .other), (.failed(EHOSTUNREACH), .other), (.grpcFailed(14), .other), (.notHTTP, .other),
        (.tlsFailed(.timedOut), .other), (.tlsFailed(.closed), .other), (.unusableTLSFiles("no such file"), .other),
        (.unixConnectFailed(.backlogFull), .other), (.unixConnectFailed(.missing), .other),
        (.unixConnectFailed(.notListening), .refused),
    ]

    @Test(arguments: causes) func aCauseSurvivesTheLog(result: HealthProbeResult, cause: FailureCause) throws {
        let verdict = HealthVerdict(.down, after: result)
        var writer = BinaryWriter()
        writer.write(verdict)
        var reader = BinaryReader(writer.bytes)
        let decoded = try HealthVerdict(from: &reader)
        #expect(verdict.cause == cause && decoded.cause == cause && decoded == verdict)
    }

    @Test func aPassHasNoCause() {
        #expect(HealthVerdict(.up, after: .status(200, isExpected: true)).cause == nil)
        #expect(HealthVerdict(.up, reason: "status 200").cause == nil)
    }
}
