import Gateway
import Glibc
import Posix
import Synchronization
import Testing

/// Backends that send too much, too little or everything twice, combined with retries, hedging and connection reuse.
/// Every request is numbered, and no client may ever read a byte of another request's response.
@Suite struct ResponseDesyncTests {
    /// `GWNODE_SURPLUS_REQUESTS` overrides the number of requests.
    private static let requests = getenv("GWNODE_SURPLUS_REQUESTS").flatMap { Int(String(cString: $0)) } ?? standard
    #if DEBUG
        // The gateway is many times slower in debug builds.
        private static let standard = 400
    #else
        private static let standard = 4000
    #endif
    private static let clients = 8

    /// How a backend responds to a request. The request's path selects the case.
    private enum BackendBehavior: Int, CaseIterable {
        case right, chunked, twice, tooMuch, tooLittle, nothing, refused, slow
        /// A second response follows a body that is large enough to be spliced.
        case long
        case headWithBody, noContentWithBody, notModifiedWithAnswer

        var method: String { self == .headWithBody ? "HEAD" : "GET" }
    }

    @Test(arguments: EngineHarness.engines) func nobodyReadsWhatIsAnothers(engine: EngineKind) throws {
        let backends = try (0..<3).map { _ in try ResponseDesyncTests.backend() }
        var configuration = TestGateway.configuration(
            backends.map(\.address),
            timeouts: UpstreamTimeouts(connect: .seconds(5), response: .seconds(5), idle: .seconds(5)))
        configuration.upstreams[0].retry = RetryPolicy(
            backoff: .zero, budget: RetryBudget.Settings(percent: 100, minimumPerSecond: 1000),
            hedgeDelay: .milliseconds(4))
        configuration.upstreams[0].ejection = EjectionPolicy(consecutiveFailures: 0, excessPercent: 0)
        let options = ProxyOptions(
            workers: 2, limits: TestGateway.limits,
            pauses: ProxyTimings(ejection: .milliseconds(1), rest: .seconds(20)),
            engine: engine)
        let gateway = try TestGateway(configuration, options: options, secrets: nil)
        let address = gateway.address
        let tally = ResponseResults()
        let threads = try (0..<ResponseDesyncTests.clients).map { client in
            try Thread(name: "client") {
                var wire: TestSocket?
                for number in stride(from: client, to: ResponseDesyncTests.requests, by: ResponseDesyncTests.clients) {
                    let isLong = number / ResponseDesyncTests.clients % 16 == 0
                    let manners = BackendBehavior.allCases.filter { $0 != .long }
                    let manner = isLong ? .long : manners[number / ResponseDesyncTests.clients % manners.count]
                    if wire == nil { wire = try? TestSocket(to: address) }
                    guard let connection = wire else { continue }
                    if !ResponseDesyncTests.ask(connection, manner, number, tally) { wire = nil }
                }
            }
        }
        for thread in threads { thread.join() }
        #expect(tally.foreign == [])
        #expect(tally.rightCount > ResponseDesyncTests.requests / 2)
        for backend in backends { #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 }) }
    }

    private final class ResponseResults: Sendable {
        private let state = Mutex((right: 0, foreign: [String]()))
        var rightCount: Int { state.withLock { $0.right } }
        var foreign: [String] { state.withLock { $0.foreign } }
        func countRight() { state.withLock { $0.right += 1 } }
        func note(_ text: String) { state.withLock { if $0.foreign.count < 10 { $0.foreign.append(text) } } }
    }

    /// - Returns: Whether the connection can be reused.
    private static func ask(_ wire: TestSocket, _ manner: BackendBehavior, _ number: Int, _ tally: ResponseResults) -> Bool {
        do {
            try wire.send("\(manner.method) /\(manner.rawValue)/\(number) HTTP/1.1\r\nHost: test\r\n\r\n")
            let response = try wire.message(hasBody: manner.method != "HEAD")
            // Local responses have no request number.
            if response.status >= 500, response["X-Number"] == nil { return response["Connection"] != "close" }
            let isOwn = response["X-Number"] == "\(number)" && isPart(response.body, of: number)
            if isOwn {
                tally.countRight()
            } else {
                tally.note("\(manner) \(number): \(response.startLine) \(response.fields)")
            }
            return response["Connection"] != "close"
        } catch TestSocket.TransferError.closed(let text) {
            if !isPart(Array(text.utf8), of: number) { tally.note("\(manner) \(number), cut: \(text.prefix(200))") }
        } catch {
            if manner != .tooLittle { tally.note("\(manner) \(number): \(error)") }
        }
        return false
    }

    private static func body(_ number: Int, bytes: Int) -> [UInt8] {
        [UInt8].cycling(Array("\(number);".utf8), count: bytes)
    }

    private static func isPart(_ text: [UInt8], of number: Int) -> Bool {
        text.isSame(as: body(number, bytes: text.count))
    }

    private static func backend() throws -> TestBackend {
        try TestBackend { wire, _ in
            while true {
                let path = try wire.message().startLine.split(separator: " ")[1].split(separator: "/")
                guard let manner = Int(path[0]).flatMap(BackendBehavior.init(rawValue:)), let number = Int(path[1]) else {
                    return
                }
                guard try answer(wire, manner, number) else { return }
            }
        }
    }

    private static func response(_ number: Int, _ status: String = "200 OK", bytes: Int = 40) -> [UInt8] {
        Array("HTTP/1.1 \(status)\r\nX-Number: \(number)\r\nContent-Length: \(bytes)\r\n\r\n".utf8)
            + body(number, bytes: bytes)
    }

    /// - Returns: Whether the connection stays open.
    private static func answer(_ wire: TestSocket, _ manner: BackendBehavior, _ number: Int) throws -> Bool {
        let right = response(number)
        switch manner {
        case .right: try wire.send(right)
        case .chunked:
            try wire.send(
                "HTTP/1.1 200 OK\r\nX-Number: \(number)\r\nTransfer-Encoding: chunked\r\n\r\n5\r\n"
                    + String(decoding: body(number, bytes: 5), as: UTF8.self) + "\r\n0\r\n\r\n")
        case .twice: try wire.send(right + right)
        case .tooMuch: try wire.send(right + body(number, bytes: 30))
        case .tooLittle:
            try wire.send(Array(right.dropLast(10)))
            return false
        case .nothing: return false
        case .refused: try wire.send(response(number, "503 Service Unavailable"))
        case .slow:
            usleep(8000)
            try wire.send(right)
        case .long: try wire.send(response(number, bytes: 200_000) + right)
        case .headWithBody:
            try wire.send(Array(right.dropLast(40)))
            try wire.send(Array(right.suffix(40)))
        case .noContentWithBody:
            try wire.send("HTTP/1.1 204 No Content\r\nX-Number: \(number)\r\n\r\n")
            try wire.send(right)
        case .notModifiedWithAnswer:
            try wire.send("HTTP/1.1 304 Not Modified\r\nX-Number: \(number)\r\n\r\n")
            try wire.send(right)
        }
        return true
    }
}
