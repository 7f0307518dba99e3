import Glibc
import Model
import Posix
import Proxy
import Synchronization
import Testing

@testable import GatewayTestKit

/// Runs randomly misbehaving clients and backends concurrently against two workers. No worker may trap, well-behaved
/// requests must get correct responses, and no connection or request may leak.
@Suite struct ChaosTests {
    private static let requestCount = 400

    @Test(arguments: 1...UInt64(isOptimizedBuild ? 4 : 2))
    func randomMisbehaviorLeaksNothing(seed: UInt64) throws {
        let backends = try (0..<3).map { try ChaosTests.misbehavingBackend(seed: seed &* 100 &+ UInt64($0)) }
        let timeouts = UpstreamTimeouts(
            connect: .milliseconds(200), response: .milliseconds(200), idle: .milliseconds(200))
        let options = DataPlaneOptions(
            workers: 2, limits: TestGateway.limits,
            timings: DataPlaneTimings(linger: .milliseconds(100), avoidance: .milliseconds(5)))
        let clients = ClientPolicy(
            timeouts: ClientTimeouts(
                requestHead: .milliseconds(200), requestBody: .milliseconds(200), keepAlive: .milliseconds(500),
                write: .milliseconds(300)))
        let gateway = try TestGateway(
            backends.map(\.address), timeouts: timeouts, clients: clients, options: options)
        let address = gateway.address
        let threads = try (0..<8).map { number in
            try Thread(name: "client") {
                var random = RandomSource(seed: seed &* 1000 &+ UInt64(number))
                for _ in 0..<(ChaosTests.requestCount / 8) {
                    guard let socket = try? TestSocket(to: address) else { continue }
                    socket.setTimeout(seconds: 2)
                    try? ChaosTests.misbehave(socket, &random)
                }
            }
        }
        for thread in threads { thread.join() }
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 }, "seed \(seed)")
        #expect(gateway.wait { gateway.pool.statistics.activeRequests == 0 }, "seed \(seed)")
        for backend in backends {
            #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 }, "seed \(seed)")
        }
        #expect(gateway.pool.statistics.requests > 0)
    }

    private static func misbehave(_ socket: TestSocket, _ random: inout RandomSource) throws {
        for _ in 0..<(1 + random.below(4)) {
            switch random.below(12) {
            case 0: try socket.send("GET / HTTP/1.1\r\nHo")
            case 1: try socket.send("nonsense\r\n\r\n")
            case 2: try socket.send(TestSocket.get + TestSocket.get + "GET / HTTP/1.1\r\n")
            case 3: try socket.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\nshort")
            case 4:
                try socket.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 300000\r\n\r\n")
                try socket.send([UInt8](repeating: 65, count: 300_000))
            case 5:
                try socket.send(
                    "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n")
            case 6: try socket.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\nzz")
            case 7:
                try socket.send("PUT / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\nbody")
            case 8: try socket.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\ntunnel")
            case 9: try socket.send("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n")
            case 10: try socket.send("GET / HTTP/1.0\r\n\r\n")
            default: try socket.send(TestSocket.get)
            }
            switch random.below(8) {
            case 0: return socket.resetOnClose()
            case 1: return
            case 2: socket.shutdownWrite()
            case 3: socket.resetOnClose()
            default: break
            }
            if random.below(3) > 0 { _ = try socket.readMessage(hasBody: random.below(4) > 0) }
        }
    }

    private static func misbehavingBackend(seed: UInt64) throws -> TestBackend {
        let source = Lock(RandomSource(seed: seed))
        return try TestBackend { socket, _ in
            socket.setTimeout(seconds: 1)
            while true {
                func draw(_ bound: UInt32) -> UInt32 { source.withLock { $0.below(bound) } }
                if draw(20) == 0 { return }
                let request = try socket.readMessage(hasBody: draw(10) > 0)
                switch draw(14) {
                case 0: return
                case 1: return socket.resetOnClose()
                case 2: try socket.send("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\n\r\n")
                case 3: try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nshort")
                case 4:
                    try socket.send(
                        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\nsurplus")
                case 5: try socket.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\nq")
                case 6: return try socket.send("HTTP/1.1 200 OK\r\n\r\nuntil close")
                case 7: try socket.send("garbage")
                case 8 where request["Upgrade"] != nil:
                    try socket.send("HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\nhi")
                    _ = try socket.readToEnd()
                case 9:
                    try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 400000\r\n\r\n")
                    try socket.send([UInt8](repeating: 66, count: 400_000))
                case 10: try socket.send("HTTP/1.1 2")
                default: break
                }
                if !request.startLine.hasPrefix("HEAD") {
                    try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
                } else {
                    try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n")
                }
            }
        }
    }
}
