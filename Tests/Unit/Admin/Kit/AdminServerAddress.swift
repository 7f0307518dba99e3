import Admin
import Model
import Posix

extension AdminServer {
    /// The server's TCP address. Traps if the server listens on a Unix domain socket.
    var address: SocketAddress {
        guard let address = endpoint.numericAddress else { preconditionFailure("the server listens on a socket") }
        return address
    }
}
