import Admin
import FoundationEssentials
import Glibc
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Tests the admin API on a Unix domain socket.
@Suite final class AdminSocketTests {
    private let node = FakeNode()
    private let directory: String
    private let path: String

    init() throws {
        var template = Array("/tmp/gwnode-socket-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw SystemError("mkdtemp") }
        directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        path = directory + "/admin.sock"
    }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func fileMode(_ path: String) -> UInt32? {
        var status = stat()
        return lstat(path, &status) == 0 ? status.st_mode & 0o777 : nil
    }

    private func fetchLiveness() throws -> String {
        let client = try AdminClient(socketAt: path)
        try client.send("GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        return String(try client.receiveAll().suffix(5))
    }

    private func serve(_ permissions: AdminSocketPermissions = .standard) throws(AdminServerError) -> AdminServer {
        try AdminServer(
            .unix(path: path), permissions: permissions,
            handler: AdminHandler(services: node, allowedHosts: []))
    }

    @Test func createsPrivateSocketAndRemovesItOnStop() throws {
        let server = try serve()
        #expect(fileMode(path) == 0o600)
        #expect(try fetchLiveness() == "live\n")
        server.stop()
        #expect(fileMode(path) == nil)
        #expect(throws: SystemError.self) { try self.fetchLiveness() }
    }

    @Test func appliesConfiguredModeAndGroup() throws {
        let group = String(cString: getgrgid(getgid()).pointee.gr_name)
        let server = try serve(AdminSocketPermissions(mode: 0o660, group: group))
        #expect(fileMode(path) == 0o660)
        server.stop()
        #expect(throws: AdminServerError.unknownUserOrGroup("user", "nobody-of-that-name")) {
            try self.serve(AdminSocketPermissions(owner: "nobody-of-that-name"))
        }
        #expect(fileMode(path) == nil)
    }

    /// The policy stands for another node on this machine, whose node file does not name the socket.
    @Test func noGatewayConnectsToTheSocket() throws {
        let server = try serve()
        defer { server.stop() }
        #expect(UnixSocketPolicy.unrestricted.refusal(of: path) == UnixSocketPolicy.forbiddenSocket)
        let application = try UnixSocket.listen(on: directory + "/app", permissions: .init(mode: 0o1777))
        #expect(UnixSocketPolicy.unrestricted.refusal(of: directory + "/app") == nil)
        _ = consume application
    }

    /// A killed node leaves its socket file behind.
    @Test func staleSocketIsReplaced() throws {
        do { _ = try UnixSocket.listen(on: path, permissions: .init()) }
        #expect(fileMode(path) != nil)
        #expect(throws: SystemError.self) { try self.fetchLiveness() }
        let server = try serve()
        #expect(try fetchLiveness() == "live\n")
        server.stop()
    }

    @Test func doesNotReplaceLiveSocketOrRegularFile() throws {
        let server = try serve()
        #expect { try self.serve() } throws: {
            "\($0)".contains("Address already in use; stop the program that uses it")
        }
        #expect(try fetchLiveness() == "live\n")
        server.stop()
        try Data("keep me".utf8).write(to: URL(filePath: path))
        #expect { try self.serve() } throws: { "\($0)".contains("the file is not a socket: remove it") }
        #expect(try String(contentsOfFile: path, encoding: .utf8) == "keep me")
    }
}
