import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// An access log destination in its own temporary directory: a file, or a pipe that is never read.
final class TestLog {
    let path: String
    let options: DataPlaneOptions
    private let directory: String
    private let reader: Int32

    convenience init(_ format: AccessLogFormat, queueBytes: Int = 1 << 20, isPipe: Bool = false) throws {
        try self.init(AccessLogContentSettings(format: format), queueBytes: queueBytes, isPipe: isPipe)
    }

    init(
        _ content: AccessLogContentSettings, queueBytes: Int = 1 << 20, isPipe: Bool = false, hasReader: Bool = true
    ) throws {
        var template = Array("/tmp/gwnode-log-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw SystemError("mkdtemp") }
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        path = directory + "/access.log"
        if isPipe { mkfifo(path, 0o600) }
        reader = isPipe && hasReader ? open(path, O_RDONLY | O_NONBLOCK) : -1
        options = DataPlaneOptions(
            limits: TestGateway.limits,
            accessLog: AccessLogOptions(destination: .file(path: path), content: content, queueBytes: queueBytes))
    }

    deinit {
        if reader >= 0 { close(reader) }
        for name in [path, path + ".1"] { unlink(name) }
        rmdir(directory)
    }

    var bytes: [UInt8] { (try? readFile(path, limit: 64 << 20)) ?? [] }

    /// Waits until the file has at least `count` lines, and returns all of its lines.
    func lines(_ count: Int, _ gateway: TestGateway) throws -> [String] {
        #expect(gateway.wait { bytes.count { $0 == 0x0a } >= count })
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
    }
}
