import Model
import Posix
import Proxy
import Synchronization
import Testing

@testable import GatewayTestKit

@Suite struct OverloadFlowTests {
    /// A gateway whose resident set is what the test says, because the real one includes all other tests.
    private final class Node {
        private final class Percentage: Sendable {
            let value = Atomic(0)
        }

        let backend: TestBackend
        let gateway: TestGateway
        private let resident = Percentage()

        init(
            limits: ConnectionLimits = TestGateway.limits, workers: Int = 1, page: String = "ok",
            budget: Int = 32_000_000, tcpLimit: Int = 1 << 40
        ) throws {
            backend = try TestBackend(responding: { request in
                request["Accept"] == "text/event-stream"
                    ? "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n:\r\n"
                    : "HTTP/1.1 200 OK\r\nContent-Length: \(page.utf8.count)\r\n\r\n\(page)"
            })
            var options = DataPlaneOptions(workers: workers, limits: limits)
            options.budget = MemoryBudget(NodeLimits(memory: budget), machineBytes: nil)
            options.residentBytes = { [resident] in resident.value.load(ordering: .relaxed) * budget / 100 }
            options.tcpMemoryLimit = { .assumed(bytes: tcpLimit) }
            var configuration = TestGateway.configuration([backend.address])
            configuration.routes.append(Route(path: "/other", upstream: "other"))
            configuration.upstreams.append(configuration.upstreams[0])
            configuration.upstreams[1].name = "other"
            gateway = try TestGateway(configuration, options: options, pki: nil)
            // A worker gets no connections from others until it has opened the listener, which it does before this.
            gateway.publish(configuration)
            let isReady = gateway.wait { [gateway] in
                gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration
            }
            try #require(isReady)
        }

        func fill(to percentage: Int) { resident.value.store(percentage, ordering: .relaxed) }

        func shed(_ reason: ShedReason) -> UInt64 { gateway.pool.statistics.overload.shed[reason] ?? 0 }

        func startUpload(to path: String = "/") throws -> TestSocket {
            let client = try gateway.connect()
            try client.send("PUT \(path) HTTP/1.1\r\nHost: test\r\nContent-Length: 1100000\r\n\r\n")
            try client.send(repeating: 0, count: 30_000)
            return client
        }

        func startUploads(_ count: Int) throws -> [TestSocket] {
            let clients = try (0..<count).map { _ in try startUpload() }
            #expect(gateway.wait { gateway.pool.statistics.bytesReceived >= count * 30_000 })
            return clients
        }

        func finish(_ upload: TestSocket) throws -> TestSocket.Message {
            try upload.send(repeating: 0, count: 1_070_000)
            return try upload.readMessage()
        }
    }

    /// The new process counts the pages of the program and its libraries already.
    @Test func aReplacedProcessDoesNotCountItsSharedPages() throws {
        let node = try Node(budget: 8_000_000_000)
        node.fill(to: 50)
        // A later time makes the manager take a new reading.
        let remaining = node.gateway.pool.overload.windDown(at: .now() + .seconds(60))
        #expect(0 < remaining && remaining < 4_000_000_000)
    }

    @Test func refusesOnlyNewUploadsOfTheRouteThatHoldsTheMemory() throws {
        let node = try Node()
        let uploads = try node.startUploads(80)
        node.fill(to: 80)
        try node.gateway.poll { try node.finish(node.startUpload()).text.contains("limits.memory") }
        #expect(try node.gateway.connect().get().text == "ok")
        #expect(try node.finish(node.startUpload(to: "/other")).text == "ok")
        #expect(try node.finish(uploads[0]).text == "ok")
        node.fill(to: 0)
        try node.gateway.poll { try node.finish(node.startUpload()).text == "ok" }
        withExtendedLifetime(uploads) {}
    }

    @Test func abortsTheNewestStalledTransfersAsTheLastResort() throws {
        let node = try Node()
        let oldest = try node.startUploads(1)[0]
        let uploads = try node.startUploads(80)
        node.fill(to: 95)
        #expect(node.gateway.wait { node.shed(.abortedForMemory) > 0 })
        node.fill(to: 0)
        #expect(node.gateway.wait { node.gateway.pool.statistics.overload.stage < .aborting })
        #expect(node.gateway.wait { uploads.contains { $0.hasInput(withinMilliseconds: 0) } })
        let aborted = try #require(uploads.first { $0.hasInput(withinMilliseconds: 0) })
        #expect(try aborted.readMessage().status == 503)
        #expect(try node.finish(oldest).text == "ok")
    }

    @Test func stalledDownloadsAreShedBeforeTCPMemoryEnds() throws {
        let node = try Node(page: String(repeating: "a", count: 8 << 20), budget: 8_000_000_000, tcpLimit: 1 << 20)
        var stalled: [TestSocket] = []
        for _ in 0..<16 {
            stalled.append(try node.gateway.connect())
            try stalled.last?.send("GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        }
        #expect(node.gateway.wait { node.shed(.abortedForTCPMemory) + node.shed(.refusedForTCPMemory) > 0 })
        let overload = node.gateway.pool.statistics.overload
        #expect(overload.memoryStage == .normal && overload.shed[.abortedForMemory] ?? 0 == 0)
        withExtendedLifetime(stalled) {}
    }

    @Test func oldestIdleConnectionMakesRoomForNewClients() throws {
        let node = try Node(limits: ConnectionLimits(clients: 64, streams: 1, backendConnections: 8, idlePerBackend: 8))
        let upload = try node.startUploads(1)[0]
        let idle = try (0..<62).map { _ in
            let client = try node.gateway.connect()
            #expect(try client.get().text == "ok")
            return client
        }
        #expect(try idle[0].readToEnd().isEmpty)
        #expect(node.shed(.idleForConnections) > 0)
        #expect(try idle[61].get().text == "ok")
        #expect(try node.finish(upload).text == "ok")
    }

    @Test func hungUpstreamLeavesBackendConnectionsToOthers() throws {
        let node = try Node(
            limits: ConnectionLimits(clients: 256, streams: 1, backendConnections: 40, idlePerBackend: 8))
        let uploads = try (0..<45).map { _ in try node.startUpload() }
        #expect(node.gateway.wait { node.shed(.backendConnectionLimit) > 0 })
        let refused = try node.gateway.connect().get()
        #expect(refused.status == 503 && refused.text.contains("limits.backendConnections"))
        #expect(try node.gateway.connect().get("/other").text == "ok")
        withExtendedLifetime(uploads) {}
    }

    // Each worker has its own pool, so the number of backend connections is that of the workers in use.

    @Test func fewConnectionsUseAllWorkers() throws {
        let node = try Node(workers: 8)
        let clients = try (0..<8).map { _ in
            let client = try node.gateway.connect()
            #expect(try client.get().text == "ok")
            return client
        }
        #expect(node.backend.connectionCount == 8)
        withExtendedLifetime(clients) {}
    }

    @Test func clientsThatComeOneAtATimeShareABackendConnection() throws {
        let node = try Node(workers: 8)
        for _ in 0..<16 {
            #expect(try node.gateway.connect().get().text == "ok")
            #expect(node.gateway.wait { node.gateway.pool.statistics.clientConnections == 0 })
        }
        #expect(node.backend.connectionCount == 1)
    }

    @Test func unreadResponsesCountAsDownloadsOfTheirRoute() throws {
        let node = try Node(page: String(repeating: "x", count: 100_000))
        let readers = try (0..<40).map { _ in
            let client = try node.gateway.connect(receiveBuffer: 4096)
            try client.send(TestSocket.get)
            return client
        }
        #expect(node.backend.waitForRequests(40))
        #expect(node.gateway.wait { readers.allSatisfy { $0.hasInput(withinMilliseconds: 0) } })
        node.fill(to: 95)
        #expect(node.gateway.wait { node.shed(.abortedForMemory) > 0 })
        withExtendedLifetime(readers) {}
    }

    @Test func quietStreamsGetStreamsRefusedButNotDownloads() throws {
        let node = try Node(page: String(repeating: "x", count: 70_000), budget: 16_000_000)
        func openStream() throws -> TestSocket {
            let client = try node.gateway.connect()
            try client.send("GET / HTTP/1.1\r\nHost: test\r\nAccept: text/event-stream\r\n\r\n")
            try #require(node.gateway.wait { client.hasInput(withinMilliseconds: 0) })
            return client
        }
        let streams = try (0..<105).map { _ in try openStream() }
        // The sockets add about 5 %.
        node.fill(to: 75)
        #expect(node.gateway.wait { node.gateway.pool.statistics.overload.stage == .refusing })
        try node.gateway.poll {
            _ = try openStream()
            return node.shed(.refusedForMemory) > 0
        }
        #expect(try node.gateway.connect().get().status == 200)
        withExtendedLifetime(streams) {}
    }
}
