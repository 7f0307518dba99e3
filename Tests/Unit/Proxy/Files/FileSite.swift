import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// A temporary directory whose `srv` is the only one of the node's `fileRoots`, and gateways that serve from it.
final class FileSite {
    let directory: String
    /// The root that the tests' routes write as `ROOT`.
    var root: String { "\(directory)/srv/app" }
    var limits = FileStore.Limits()
    var disk = DiskThreadPool()

    /// By default, lookups are not cached, so that the next request sees a change.
    init(_ files: [String: String] = [:]) throws {
        var template = Array("/tmp/gwnode-files-XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        limits.lifetime = .zero
        try makeDirectories(root)
        for (name, text) in files { try write(name, Array(text.utf8)) }
    }

    deinit { _ = try? ChildProcess("/bin/rm", ["-rf", directory]).wait() }

    /// Replaces a file. `name` is relative to the root.
    func write(_ name: String, _ bytes: [UInt8], modifiedAt seconds: Int? = nil) throws {
        let path = "\(root)/\(name)"
        try makeDirectories(String(path[..<path.lastIndex(of: "/")!]))
        try replaceFile(path, with: bytes)
        guard let seconds else { return }
        let time = timespec(tv_sec: seconds, tv_nsec: 0)
        try #require(utimensat(AT_FDCWD, path, [time, time], 0) == 0)
    }

    /// Creates or atomically replaces a symbolic link. `name` is relative to the root.
    func link(_ name: String, to target: String) throws {
        try #require(symlink(target, "\(directory)/link") == 0 && rename("\(directory)/link", "\(root)/\(name)") == 0)
    }

    var store: FileStore {
        FileStore(
            FileRootPolicy(allowed: ["\(directory)/srv"], secrets: ["\(directory)/srv/node/data"]), limits: limits,
            disk: disk)
    }

    func gateway(
        _ routes: String = "{ path: '/', files: 'ROOT' }", _ rest: String = "", engine: IOEngineKind = .auto,
        pki: TestPKI? = TestPKI.ifTLSForced, threadName: String = "worker"
    ) throws -> TestGateway {
        var options = DataPlaneOptions(threadName: threadName, limits: TestGateway.limits, engine: engine)
        (options.disk, options.files) = (disk, store)
        let text = routes.split(separator: "ROOT", omittingEmptySubsequences: false).joined(separator: root)
        return try TestGateway(RouteFile.read(text, rest), options: options, pki: pki, acceptsHTTP2: true)
    }

    /// Bytes that do not repeat, so that a part from a wrong offset is noticed.
    static func content(_ count: Int, seed: UInt64 = 1) -> [UInt8] {
        var random = RandomSource(seed: seed)
        let block = (0..<4099).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        var bytes = [UInt8].cycling(block, count: count)
        for offset in stride(from: 0, to: count, by: block.count) {
            bytes[offset] = UInt8(truncatingIfNeeded: random.next())
        }
        return bytes
    }
}

extension TestSocket {
    func request(_ path: String, _ fields: String..., method: String = "GET") throws -> Message {
        try send("\(method) \(path) HTTP/1.1\r\nHost: test\r\n\(fields.map { $0 + "\r\n" }.joined())\r\n")
        return try readMessage(hasBody: method != "HEAD")
    }
}
