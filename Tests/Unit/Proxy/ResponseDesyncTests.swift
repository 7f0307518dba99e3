import Glibc
import Model
import Posix
import Proxy
import Synchronization
import Testing

@testable import GatewayTestKit

/// Backends that send too much, too little or everything twice, combined with retries, hedging and connection reuse.
/// Every request is numbered, and no client may ever read a byte of another request's response.
@Suite struct ResponseDesyncTests {
    /// `GWNODE_SURPLUS_REQUESTS` overrides the number of requests.
    private static let requestCount =
        getenv("GWNODE_SURPLUS_REQUESTS").flatMap { Int(String(cString: $0)) } ?? (isOptimizedBuild ? 4000 : 400)
    private static let clientCount = 8

    /// How a backend responds to a request. The request's path selects the case.
    private enum BackendBehavior: Int, CaseIterable {
        case correct, chunked, twice, tooMuch, tooLittle, nothing, refused, slow
        /// A second response follows a body that is large enough to be spliced.
        case long
        case headWithBody, noContentWithBody, notModifiedWithResponse

        var method: String { self == .headWithBody ? "HEAD" : "GET" }
    }

    @Test(arguments: EngineHarness.engines) func noClientReceivesBytesOfAnotherResponse(engine: IOEngineKind) throws {
        let backends = try (0..<3).map { _ in try ResponseDesyncTests.backend() }
        var configuration = TestGateway.configuration(
            backends.map(\.address),
            timeouts: UpstreamTimeouts(connect: .seconds(5), response: .seconds(5), idle: .seconds(5)))
        configuration.upstreams[0].retry = RetryPolicy(
            backoff: .zero, budget: RetryBudgetSettings(percent: 100, minimumPerSecond: 1000),
            hedgeDelay: .milliseconds(4))
        configuration.upstreams[0].ejection = EjectionPolicy(consecutiveFailures: 0, excessPercent: 0)
        let options = DataPlaneOptions(
            workers: 2, limits: TestGateway.limits,
            timings: DataPlaneTimings(avoidance: .milliseconds(1), quarantine: .seconds(20)),
            engine: engine)
        let gateway = try TestGateway(configuration, options: options, pki: nil)
        let address = gateway.address
        let results = ResponseResults()
        let threads = try (0..<ResponseDesyncTests.clientCount).map { client in
            try Thread(name: "client") {
                var socket: TestSocket?
                for number in stride(
                    from: client, to: ResponseDesyncTests.requestCount, by: ResponseDesyncTests.clientCount)
                {
                    let isLong = number / ResponseDesyncTests.clientCount % 16 == 0
                    let behaviors = BackendBehavior.allCases.filter { $0 != .long }
                    let behavior =
                        isLong ? .long : behaviors[number / ResponseDesyncTests.clientCount % behaviors.count]
                    if socket == nil { socket = try? TestSocket(to: address) }
                    guard let connection = socket else { continue }
                    if !ResponseDesyncTests.sendRequest(connection, behavior, number, results) { socket = nil }
                }
            }
        }
        for thread in threads { thread.join() }
        #expect(results.mismatches == [])
        #expect(results.correctCount > ResponseDesyncTests.requestCount / 2)
        for backend in backends { #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 }) }
    }

    private final class ResponseResults: Sendable {
        private let state = Lock((right: 0, foreign: [String]()))
        var correctCount: Int { state.withLock { $0.right } }
        var mismatches: [String] { state.withLock { $0.foreign } }
        func recordCorrect() { state.withLock { $0.right += 1 } }
        func recordMismatch(_ text: String) { state.withLock { if $0.foreign.count < 10 { $0.foreign.append(text) } } }
    }

    /// - Returns: Whether the connection can be reused.
    private static func sendRequest(
        _ socket: TestSocket, _ behavior: BackendBehavior, _ number: Int, _ results: ResponseResults
    ) -> Bool {
        do {
            try socket.send("\(behavior.method) /\(behavior.rawValue)/\(number) HTTP/1.1\r\nHost: test\r\n\r\n")
            let response = try socket.readMessage(hasBody: behavior.method != "HEAD")
            // Local responses have no request number.
            if response.status >= 500, response["X-Number"] == nil { return response["Connection"] != "close" }
            let matchesRequest = response["X-Number"] == "\(number)" && isBodyPrefix(response.body, of: number)
            if matchesRequest {
                results.recordCorrect()
            } else {
                results.recordMismatch("\(behavior) \(number): \(response.startLine) \(response.fields)")
            }
            return response["Connection"] != "close"
        } catch TestSocket.TransferError.closed(let text) {
            if !isBodyPrefix(Array(text.utf8), of: number) {
                results.recordMismatch("\(behavior) \(number), cut: \(text.prefix(200))")
            }
        } catch {
            if behavior != .tooLittle { results.recordMismatch("\(behavior) \(number): \(error)") }
        }
        return false
    }

    private static func body(_ number: Int, bytes: Int) -> [UInt8] {
        [UInt8].cycling(Array("\(number);".utf8), count: bytes)
    }

    private static func isBodyPrefix(_ text: [UInt8], of number: Int) -> Bool {
        text.isSame(as: body(number, bytes: text.count))
    }

    private static func backend() throws -> TestBackend {
        try TestBackend { socket, _ in
            while true {
                let path = try socket.readMessage().startLine.split(separator: " ")[1].split(separator: "/")
                guard let behavior = Int(path[0]).flatMap(BackendBehavior.init(rawValue:)), let number = Int(path[1])
                else {
                    return
                }
                guard try respond(socket, behavior, number) else { return }
            }
        }
    }

    private static func response(_ number: Int, _ status: String = "200 OK", bytes: Int = 40) -> [UInt8] {
        Array("HTTP/1.1 \(status)\r\nX-Number: \(number)\r\nContent-Length: \(bytes)\r\n\r\n".utf8)
            + body(number, bytes: bytes)
    }

    /// - Returns: Whether the connection stays open.
    private static func respond(_ socket: TestSocket, _ behavior: BackendBehavior, _ number: Int) throws -> Bool {
        let correct = response(number)
        switch behavior {
        case .correct: try socket.send(correct)
        case .chunked:
            try socket.send(
                "HTTP/1.1 200 OK\r\nX-Number: \(number)\r\nTransfer-Encoding: chunked\r\n\r\n5\r\n"
                    + String(decoding: body(number, bytes: 5), as: UTF8.self) + "\r\n0\r\n\r\n")
        case .twice: try socket.send(correct + correct)
        case .tooMuch: try socket.send(correct + body(number, bytes: 30))
        case .tooLittle:
            try socket.send(Array(correct.dropLast(10)))
            return false
        case .nothing: return false
        case .refused: try socket.send(response(number, "503 Service Unavailable"))
        case .slow:
            sleep(for: .milliseconds(8))
            try socket.send(correct)
        case .long: try socket.send(response(number, bytes: 200_000) + correct)
        case .headWithBody:
            try socket.send(Array(correct.dropLast(40)))
            try socket.send(Array(correct.suffix(40)))
        case .noContentWithBody:
            try socket.send("HTTP/1.1 204 No Content\r\nX-Number: \(number)\r\n\r\n")
            try socket.send(correct)
        case .notModifiedWithResponse:
            try socket.send("HTTP/1.1 304 Not Modified\r\nX-Number: \(number)\r\n\r\n")
            try socket.send(correct)
        }
        return true
    }
}
