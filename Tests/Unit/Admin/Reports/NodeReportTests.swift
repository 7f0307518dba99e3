import Admin
import Model
import Posix
import State
import Testing
import VirtualIP

@testable import GatewayTestKit

@Suite struct NodeReportTests {
    private let report = Sample.report(
        .leader, pid: 7, applied: 3, heldAddresses: [IPAddress("127.0.0.100")!, IPAddress("fd00::1")!], active: 3)

    @Test func roundTrip() throws {
        #expect(try NodeReport(decoding: report.encoded()) == report)
        var ejecting = report
        ejecting.ejected = [FakeNode.backend]
        ejecting.problems = ["listener web: no certificate", "listener api: no key"]
        ejecting.movedConnections = MigratedConnectionCounts(away: 1, here: 2, lost: 3, guarded: 4)
        ejecting.rebuiltConnections = RebuiltConnectionCounts(
            here: 1, ended: 2, gone: 3, known: 4, refused: 5, shared: 6)
        ejecting.queues = [UpstreamQueueStatus(upstream: "app", waiting: 3, isUpstreamFull: true)]
        ejecting.guardIdentity = GuardPIDAndVersion(pid: 8, version: "1.2")
        #expect(try NodeReport(decoding: ejecting.encoded()) == ejecting)
    }

    @Test func reportsUnixSocketsInTheReleasedFormat() throws {
        let keys = ["unix:/a", "unix:/b"].map { BackendKey(upstream: "app", address: BackendAddress($0)!) }
        var (withSocket, withAddress) = (report, report)
        (withSocket.activeRequests, withSocket.ejected) = ([keys[0]: 4], [keys[0]])
        (withAddress.activeRequests, withAddress.ejected) = ([FakeNode.backend: 4], [FakeNode.backend])
        #expect(withSocket.encoded().count == withAddress.encoded().count)
        for report in [withSocket, try NodeReport(decoding: withSocket.encoded())] {
            #expect(keys.map(report.activeRequests(at:)) == [4, 0])
            #expect(keys.map(report.hasEjected) == [true, false])
        }
    }

    @Test func isSentPromptlyOnChangeAndPeriodicallyOtherwise() {
        var scheduler = NodeReportScheduler()
        let start = Instant.zero + .seconds(100)
        func isSent(_ report: NodeReport, after milliseconds: UInt64) -> Bool {
            let now = start + .milliseconds(milliseconds)
            guard scheduler.isDue(report.role, report.term, report.heldAddresses, at: now) else { return false }
            return scheduler.recordIfWorthSending(report, at: now)
        }
        #expect(isSent(report, after: 0))
        let sentWhileIdle = (1...20).filter { isSent(report, after: $0 * 100) }
        #expect(sentWhileIdle == [5, 10, 15, 20])
        var busy = report
        busy.activeRequests = [:]
        #expect(isSent(busy, after: 2100))
        var sampled = busy
        sampled.sample = TrafficSampleTests.sample(requests: 0, milliseconds: 0)
        #expect(!isSent(sampled, after: 2150), "not so soon")
        #expect(isSent(sampled, after: 2200))
        busy.role = .follower
        #expect(isSent(busy, after: 2201), "at once")
    }

    @Test func rejectsTruncatedOrTrailingBytes() {
        let bytes = report.encoded()
        for length in 0..<bytes.count {
            #expect(throws: BinaryDecodingError.self) { try NodeReport(decoding: Array(bytes.prefix(length))) }
        }
        #expect(throws: BinaryDecodingError.trailingBytes(offset: bytes.count)) {
            try NodeReport(decoding: bytes + [0])
        }
        #expect(throws: BinaryDecodingError.unknownVersion(99)) { try NodeReport(decoding: [99]) }
    }

    @Test func oversizedReportKeepsBusiestBackends() throws {
        var report = report
        for port in UInt16(1)...1000 {
            let address = SocketAddress(ip: IPAddress(v4: 1), port: port)
            let name = String(repeating: "x", count: GatewayLimits.nameBytes)
            report.activeRequests[BackendKey(upstream: name, address: address)] = Int(port)
            report.ejected.append(BackendKey(upstream: name, address: address))
            report.queues.append(UpstreamQueueStatus(upstream: name, waiting: Int(port), isUpstreamFull: false))
        }
        report.problems = Array(repeating: String(repeating: "x", count: 1000), count: 20)
        let bytes = report.encoded()
        #expect(bytes.count <= 64 << 10)
        #expect(try NodeReport(decoding: bytes).problems.count == NodeReport.Limit.problems)
        let decoded = try NodeReport(decoding: bytes).activeRequests
        #expect(decoded.count == NodeReport.Limit.backends)
        #expect(decoded.values.min() == 811)
        #expect(try NodeReport(decoding: bytes).ejected.count == NodeReport.Limit.ejected)
        let queues = try NodeReport(decoding: bytes).queues
        #expect(queues.map(\.waiting) == Array((993...1000).reversed()))
    }

    @Test func aReportWithEveryListFullFitsItsFrame() throws {
        var report = report
        var sample = TrafficSampleTests.sample(requests: 0, milliseconds: 0)
        let name = String(repeating: "x", count: 253) + ":65535"
        for port in UInt16(1)...200 {
            let backend = BackendKey(upstream: name, address: SocketAddress(ip: IPAddress(v4: 1), port: port))
            report.activeRequests[backend] = 1
            report.ejected.append(backend)
            report.queues.append(UpstreamQueueStatus(upstream: name, waiting: 1, isUpstreamFull: false))
            sample.upstreams.append(
                .init(name: name, requests: 1, errors: 0, retries: 0, durations: LatencyHistogram()))
        }
        report.sample = sample
        report.renewals = Array(1...UInt64(BackendRegistrations.Limit.count))
        report.problems = Array(repeating: String(repeating: "x", count: 1000), count: 20)
        let bytes = report.encoded()
        #expect(bytes.count <= 64 << 10)
        #expect(try NodeReport(decoding: bytes).renewals == report.renewals)
    }

    @Test(arguments: UInt64(1)...300)
    func corruptedBytesNeverTrap(seed: UInt64) {
        var random = RandomSource(seed: seed)
        var bytes = report.encoded()
        for _ in 0..<4 { bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(random.below(256)) }
        _ = try? NodeReport(decoding: bytes)
    }
}
