import HTTP
import Model
import Posix

extension Schema where Value == UnixSocketPath {
    /// The schema of a backend's Unix socket, such as `unix:/run/app.sock`.
    static var unixSocket: Schema {
        text("a Unix socket such as \"unix:/run/app.sock\"") { text throws(SchemaValueError) in
            do throws(UnixSocketPath.ParseError) { return try UnixSocketPath(address: text) } catch {
                throw SchemaValueError(message: "\(quoted(text)) \(error.problem)", hint: error.hint)
            }
        }
    }
}

extension SchemaField where Value == UnixSocketPath {
    /// A backend's `address`, if it names a Unix socket.
    static var socketAddress: SchemaField {
        .required("address", .unixSocket.distinct(), parts: .within([.backends]), "Unix socket of the backend.")
    }
}

extension JSON5Value {
    /// Whether the value is a string that is meant as a Unix socket.
    var namesUnixSocket: Bool { string.map(UnixSocketPath.isIntended) ?? false }
}
