import Glibc
import Model
import Posix

/// A temporary directory for test backends that listen on Unix sockets.
final class SocketDirectory {
    let path: String
    private var listeners: [Listener] = []

    final class Listener: Sendable {
        fileprivate let socket: FileDescriptor

        fileprivate init(_ socket: consuming FileDescriptor) { self.socket = socket }

        /// Calls `body` on a new thread for each connection.
        func serve(_ body: @escaping @Sendable (TestSocket) throws -> Void) throws {
            _ = fcntl(socket.raw, F_SETFL, 0)
            try Thread(name: "acceptor") { [self] in
                while let connection = try? UnixSocket.accept(from: socket.raw)?.take() {
                    _ = fcntl(connection, F_SETFL, 0)
                    (try? Thread(name: "connection") { try? body(TestSocket(connection)) })?.detach()
                }
            }.detach()
        }

        /// Responds to each request with status 200 and the text that `body` returns.
        func respond(_ body: @escaping @Sendable (TestSocket.Message) -> String) throws {
            try serve { socket in
                while true { try socket.respond(body(try socket.readMessage())) }
            }
        }
    }

    init() throws {
        var template = Array("/tmp/gwnode-sockets-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw SystemError("mkdtemp") }
        path = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }

    deinit {
        for listener in listeners { shutdown(listener.socket.raw, Int32(SHUT_RDWR)) }
        _ = try? ChildProcess("/bin/rm", ["-r", path]).wait()
    }

    subscript(name: String) -> String { "\(path)/\(name)" }

    func socket(_ name: String) -> UnixSocketPath { try! UnixSocketPath(address: "unix:" + self[name]) }

    @discardableResult
    func listen(_ name: String, backlog: Int32 = 128) throws -> Listener {
        let listener = Listener(try UnixSocket.listen(on: self[name], permissions: .init(), backlog: backlog))
        listeners.append(listener)
        return listener
    }
}

extension TestSocket {
    func respond(_ text: String) throws {
        try send("HTTP/1.1 200 OK\r\nContent-Length: \(text.utf8.count)\r\n\r\n\(text)")
    }
}
