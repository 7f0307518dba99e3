import HTTP
import Posix

/// The path of a backend's Unix socket. It is absolute and normalized, and needs no escaping in logs or JSON.
package struct UnixSocketPath: Hashable, Sendable, CustomStringConvertible {
    package struct ParseError: Error, Equatable, Sendable {
        /// The problem, as the rest of a sentence that begins with the address.
        package let problem: String
        package let hint: String
    }

    package let path: String

    /// Whether the text is meant as a Unix socket, even if it is not a valid one. `unix:8080` is a host and a port.
    package static func isIntended(by text: String) -> Bool {
        let lowercase = text.lowercased()
        return HostPort(parsing: text) == nil
            && (["/", "unix:", "unix/"].contains(where: lowercase.hasPrefix) || lowercase.contains("//unix:/"))
    }

    /// Parses `unix:/PATH`. Repeated slashes count as one, so `unix:///PATH` is the same socket.
    package init(address text: String) throws(ParseError) {
        guard text.utf8.starts(with: "\(AdminAddress.unixPrefix)/".utf8) else {
            throw ParseError(
                problem: "is not the address of a Unix socket",
                hint: "write unix: and an absolute path, such as \"unix:/run/app.sock\"")
        }
        let written = text.utf8.dropFirst(AdminAddress.unixPrefix.utf8.count)
        guard written.allSatisfy({ $0.isASCIILetterOrDigit || "/-._~+@=,".utf8.contains($0) }) else {
            throw ParseError(
                problem: "has a character that a socket's path cannot have",
                hint: "use letters, digits and /-._~+@=, only, and put nothing after the path")
        }
        let segments = written.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
        guard written.last != UInt8(ascii: "/"), !segments.contains("."), !segments.contains("..") else {
            throw ParseError(
                problem: "has `.`, `..` or a slash at its end", hint: "write the full path of the socket itself")
        }
        path = "/" + segments.joined(separator: "/")
        guard path.utf8.count <= UnixSocket.maxPathLength else {
            throw ParseError(
                problem: "has a path of \(path.utf8.count) bytes, and Linux allows \(UnixSocket.maxPathLength)",
                hint: "move the socket to a directory with a shorter path, such as /run/app")
        }
    }

    package var description: String { AdminAddress.unixPrefix + path }
}
