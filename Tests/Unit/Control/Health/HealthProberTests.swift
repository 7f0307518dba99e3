import CLinux
import Control
import Glibc
import HTTP
import Model
import Posix
import Synchronization
import Testing

@testable import GatewayTestKit

/// Returns a backend that sends `response` to one request per connection. If it is nil, the backend accepts connections
/// and sends nothing.
private func makeBackend(response: String?) throws -> TestBackend {
    try TestBackend { wire, _ in
        guard let response else { return _ = try wire.readToEnd() }
        _ = try wire.readMessage()
        try wire.send(response)
    }
}

/// Collects health observations and lets a test wait for a particular one.
private final class ObservationCollector: Sendable {
    private let all = Lock<[EvaluatedProbeResult]>([])
    private let mailbox: Mailbox<Void>

    init() throws { mailbox = try Mailbox(capacity: 1) }

    func append(_ observation: EvaluatedProbeResult) {
        all.withLock { $0.append(observation) }
        mailbox.post(())
    }

    /// Waits for an observation that satisfies `condition`, skipping the first `count`. Returns nil after ten seconds.
    func first(after count: Int = 0, where condition: (EvaluatedProbeResult) -> Bool) -> EvaluatedProbeResult? {
        let deadline = Instant.now() + .seconds(10)
        while Instant.now() < deadline {
            if let match = all.withLock({ $0.dropFirst(count).first(where: condition) }) { return match }
            var ready = pollfd(fd: mailbox.descriptor, events: Int16(POLLIN), revents: 0)
            _ = poll(&ready, 1, 100)
            _ = mailbox.drain()
        }
        return nil
    }

    var count: Int { all.withLock(\.count) }
}

private func target(
    _ address: SocketAddress, _ probe: HealthCheck.Probe, timeout: Nanoseconds = .seconds(20)
) -> HealthProbeTarget {
    let check = HealthCheck(probe: probe, interval: .milliseconds(50), timeout: timeout, rise: 2, fall: 2)
    return HealthProbeTarget(backend: BackendKey(upstream: "a", address: address), check: check)
}

@Suite struct HealthProberTests {
    private static let http = HealthCheck.Probe.http(HealthCheck.HTTPProbe())

    @Test(arguments: [
        ("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", HealthStatus.up, "status 200"),
        ("HTTP/1.1 503 Service Unavailable\r\n\r\n", .down, "status 503"),
        ("SSH-2.0-OpenSSH_9.2\r\n", .down, "no HTTP response"),
        ("", .down, "closed without a response"),
    ])
    func httpVerdictFollowsStatus(response: String, status: HealthStatus, reason: String) throws {
        let backend = try makeBackend(response: response)
        defer { backend.stop() }
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        prober.setTargets([target(backend.address, Self.http)])
        let observation = observations.first { $0.isChange }
        #expect(observation?.verdict == HealthVerdict(status, reason: reason))
    }

    @Test(arguments: ProxyHeaderVersion.allCases, [HealthCheck.Probe.tcp, http])
    func probesSendAProxyHeader(version: ProxyHeaderVersion, probe: HealthCheck.Probe) throws {
        let isText = version == .v1
        let expected = isText ? Array("PROXY TCP4 127.0.0.1 127.0.0.1 ".utf8) : ProxyHeaderWriter.localHeader(version)
        let backend = try TestBackend { wire, backend in
            guard try wire.readBytes(count: expected.count) == expected else { return }
            if isText { _ = try wire.readBytes(through: "\r\n") }
            backend.release()
            if case .tcp = probe { return }
            _ = try wire.readMessage()
            try wire.send("HTTP/1.1 204 No Content\r\n\r\n")
        }
        defer { backend.stop() }
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        var target = target(backend.address, probe)
        target.proxyProtocol = version
        prober.setTargets([target])
        #expect(observations.first { $0.isChange }?.verdict?.status == .up)
        #expect(backend.waitForRelease(), "the header came")
    }

    @Test(arguments: [
        ("$9\r\nrole:master\r\n", HealthStatus.up, "expected reply"),
        ("-NOAUTH\u{7}\r\nmore", .down, "unexpected reply \"-NOAUTH.\""),
        ("", .down, "closed without a response"),
    ])
    func replyOnAnotherPortDecides(reply: String, status: HealthStatus, reason: String) throws {
        let backend = try TestBackend { wire, _ in
            if try wire.readBytes(count: 6) == Array("INFO\r\n".utf8) { try wire.send(reply) }
        }
        defer { backend.stop() }
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        let probe = HealthCheck.SendExpectProbe(send: .text(SecretText("INFO\r\n")), expect: Array("role:master".utf8))
        var target = target(SocketAddress(ip: backend.address.ip, port: 1), .sendExpect(probe))
        target.check.port = backend.address.port
        prober.setTargets([target])
        #expect(observations.first { $0.verdict == HealthVerdict(status, reason: reason) } != nil)
    }

    @Test func wrongGreetingOnAnOpenConnectionIsReportedAtTheTimeout() throws {
        let backend = try TestBackend { wire, _ in
            try wire.send("554 no service\r\n")
            _ = try wire.readToEnd()
        }
        defer { backend.stop() }
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        let probe = HealthCheck.SendExpectProbe(expect: Array("220 ".utf8))
        prober.setTargets([target(backend.address, .sendExpect(probe), timeout: .milliseconds(200))])
        #expect(observations.first { $0.result == .unexpectedReply("554 no service") } != nil)
    }

    private func firstResult(of target: HealthProbeTarget) throws -> HealthProbeResult? {
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        prober.setTargets([target])
        return observations.first { _ in true }?.result
    }

    @Test(arguments: [
        ("200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nrea\r\n2\r\ndy\r\n", HealthProbeResult.expectedReply),
        ("401 No\r\n\r\nis ready", .expectedReply),
        ("200 OK\r\nX-State: ready\r\nContent-Length: 4\r\n\r\nbusy", .unexpectedReply("busy")),
        ("200 OK\r\n\r\nstarting\nup", .unexpectedReply("starting")),
        ("204 No Content\r\n\r\n", .unexpectedReply("")),
        ("302 Found\r\nContent-Length: 5\r\n\r\nready", .status(302, isExpected: false)),
    ])
    func httpCheckSendsItsRequestAndSearchesOnlyTheBody(response: String, expected: HealthProbeResult) throws {
        let backend = try TestBackend { wire, _ in
            let head = String(decoding: try wire.readBytes(through: "\r\n\r\n"), as: UTF8.self)
            guard head.hasPrefix("OPTIONS / "), head.contains("X-Env: prod"), head.contains("User-Agent: mine"),
                !head.contains("gwnode-health")
            else { return }
            try wire.send("HTTP/1.1 \(response)")
        }
        defer { backend.stop() }
        let headers = [("X-Env", "prod"), ("user-agent", "mine")].map {
            HealthCheck.Header(name: $0, value: SecretText($1))
        }
        let probe = HealthCheck.HTTPProbe(
            method: .options, headers: headers, statuses: [200...299, 401...401], expect: Array("ready".utf8))
        #expect(try firstResult(of: target(backend.address, .http(probe))) == expected)
    }

    private func script(_ text: String, in directory: SocketDirectory, timeout: Nanoseconds = .seconds(20)) throws
        -> HealthProbeTarget
    {
        // Another test's child could inherit a script that this process has open for writing, and make it busy.
        let write = "printf '#!/bin/sh\\n%s\\n' \"$1\" > \"$0\" && chmod +x \"$0\""
        _ = try ChildProcess("/bin/sh", ["-c", write, directory["check"], text]).wait()
        var target = target(SocketAddress("[::1]:3306")!, .program("check"), timeout: timeout)
        target.program = directory["check"]
        return target
    }

    @Test(arguments: [
        ("echo first; echo $1 $2", HealthProbeResult.programEnded(.exited(status: 0), output: "::1 3306")),
        ("seq 100000; printf 'not\\asynced' >&2; exit 3", .programEnded(.exited(status: 3), output: "not.synced")),
        ("sleep 600 & exit 0", .programEnded(.exited(status: 0), output: "")),
    ])
    func exitStatusOfAProgramDecides(text: String, expected: HealthProbeResult) throws {
        let directory = try SocketDirectory()
        defer { withExtendedLifetime(directory) {} }
        #expect(try firstResult(of: script(text, in: directory)) == expected)
    }

    @Test(arguments: ["sleep 600", "yes"]) func endlessProgramTimesOut(text: String) throws {
        let directory = try SocketDirectory()
        defer { withExtendedLifetime(directory) {} }
        let target = try script(text, in: directory, timeout: .milliseconds(40))
        #expect(try firstResult(of: target) == .timedOut(after: .milliseconds(40)))
    }

    @Test(arguments: [nil, "/nonexistent/check"]) func missingProgramFailsTheCheckAndIsNamed(path: String?) throws {
        var target = target(SocketAddress("127.0.0.1:1")!, .program("check"))
        target.program = path
        let result = try #require(try firstResult(of: target))
        #expect(result.isSuccess == false && result.description.contains("check"))
    }

    @Test func checkWithoutItsSecretGivesNoVerdict() throws {
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        let probe = HealthCheck.SendExpectProbe(send: .text(SecretText(parts: [.secret("redis")])))
        prober.setTargets([target(SocketAddress("127.0.0.1:1")!, .sendExpect(probe))])
        let observation = observations.first { _ in true }
        #expect(observation?.result == .missingSecret && observation?.verdict == nil)
    }

    @Test func silentBackendTimesOutWithoutDelayingOthers() throws {
        let silent = try makeBackend(response: nil)
        let responsive = try makeBackend(response: "HTTP/1.1 204 No Content\r\n\r\n")
        defer {
            silent.stop()
            responsive.stop()
        }
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        prober.setTargets([
            target(silent.address, Self.http, timeout: .milliseconds(40)), target(responsive.address, Self.http),
        ])
        let slow = observations.first { $0.backend.address == .tcp(silent.address) && $0.isChange }
        #expect(slow?.verdict == HealthVerdict(.down, reason: "timed out after 40 ms"))
        let quick = observations.first { $0.backend.address == .tcp(responsive.address) && $0.isChange }
        #expect(quick?.verdict == HealthVerdict(.up, reason: "status 204"))
    }

    @Test func backendThatDiesIsDownAndTCPNeedsOnlyAConnection() throws {
        let backend = try makeBackend(response: nil)
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        prober.setTargets([target(backend.address, .tcp)])
        #expect(observations.first { $0.isChange }?.verdict == HealthVerdict(.up, reason: "connected"))
        let before = observations.count
        backend.stop()
        let change = observations.first(after: before) { $0.isChange }
        #expect(change?.verdict == HealthVerdict(.down, reason: "connect refused"))
    }

    @Test func targetsAreReplacedWhileRunning() throws {
        let first = try makeBackend(response: nil)
        let second = try makeBackend(response: nil)
        defer {
            first.stop()
            second.stop()
        }
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        prober.setTargets([target(first.address, .tcp)])
        #expect(observations.first { $0.backend.address == .tcp(first.address) } != nil)
        prober.setTargets([target(second.address, .tcp)])
        #expect(observations.first { $0.backend.address == .tcp(second.address) } != nil)
    }

    /// Simulates a frozen process: its kernel accepts connections until the accept queue is full, and then stops
    /// responding.
    @Test func fullAcceptQueueTimesOut() throws {
        let listener = try Socket.listen(on: SocketAddress("127.0.0.1:0")!, backlog: 0)
        let address = Socket.localAddress(of: listener.raw)!
        var queued: [Int32] = []
        defer { for descriptor in queued { close(descriptor) } }
        for _ in 0..<4 { queued.append(try Socket.startConnecting(to: address).take()) }
        let observations = try ObservationCollector()
        let prober = try HealthProber(seed: 1) { observations.append($0) }
        defer { prober.stop() }
        prober.setTargets([target(address, .tcp, timeout: .milliseconds(40))])
        #expect(observations.first { $0.isChange }?.verdict == HealthVerdict(.down, reason: "timed out after 40 ms"))
    }
}
