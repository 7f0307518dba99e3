import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// A gateway with one route that buffers, and a directory of its own for temporary files.
final class BufferingHarness {
    let gateway: TestGateway
    let directory: String
    private(set) var configuration: GatewayConfiguration

    init(
        _ backends: [TestBackend], _ behavior: RouteBehavior = RouteBehavior(buffering: BufferingPolicy()),
        settings: NodeBufferingSettings = .standard, maxFiles: Int = 256, engine: IOEngineKind = .auto,
        log: TestLog? = nil, edit: (inout GatewayConfiguration) -> Void = { _ in }
    ) throws {
        var template = Array("/tmp/gwnode-buffers-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw SystemError("mkdtemp") }
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        var settings = settings
        settings.directory = directory
        var options = log?.options ?? DataPlaneOptions(limits: TestGateway.limits, engine: engine)
        options.bufferStorage = BufferStorage(settings, maxFiles: maxFiles)
        configuration = TestGateway.configuration(backends.map(\.address))
        configuration.routes = [Route(hosts: [.any], paths: ["/"], action: .upstream("main"), behavior: behavior)]
        edit(&configuration)
        gateway = try TestGateway(configuration, options: options, acceptsHTTP2: true)
    }

    deinit { rmdir(directory) }

    /// Returns bytes with a period that divides no buffer size, so that a misplaced part shows.
    static func body(_ count: Int) -> [UInt8] { .cycling(Array(0..<251), count: count) }

    static func chunked(_ body: [UInt8], trailer: String = "") -> [UInt8] {
        var bytes: [UInt8] = []
        for start in stride(from: 0, to: body.count, by: 70_001) {
            let part = body[start..<min(start + 70_001, body.count)]
            bytes += Array("\(String(part.count, radix: 16))\r\n".utf8) + part + [13, 10]
        }
        return bytes + Array("0\r\n\(trailer)\r\n".utf8)
    }

    var usage: BufferingStatistics { gateway.pool.statistics.buffering }
    var problem: String? { gateway.pool.bufferStorage.problem(at: .now())?.summary }

    func waitUntilAllIsReleased() -> Bool { gateway.wait { usage == BufferingStatistics() } }

    /// Connects, and sends the head of a request with the given framing field.
    func start(_ framing: String, method: String = "POST") throws -> TestSocket {
        let client = try gateway.connect()
        try client.send("\(method) / HTTP/1.1\r\nHost: test\r\n\(framing)\r\n\r\n")
        return client
    }

    func upload(_ body: [UInt8], method: String = "POST") throws -> TestSocket.Message {
        let client = try start("Content-Length: \(body.count)", method: method)
        try client.send(body)
        return try client.readMessage()
    }
}
