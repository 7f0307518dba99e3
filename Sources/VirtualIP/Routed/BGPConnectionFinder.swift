import CLinux
import Posix

/// Finds out whether any program on this machine has a BGP connection, without which no router learns of an address.
package struct BGPConnectionFinder {
    private static let port: UInt16 = 179
    private static let established: UInt8 = 1

    /// The connection that was found last. Asking for it is cheap, whereas a search visits all of the machine's sockets.
    private var known: inet_diag_msg?

    package init() {}

    package mutating func hasConnection() throws(SystemError) -> Bool {
        if let known, Self.isEstablished(known) { return true }
        known = try Self.search()
        return known != nil
    }

    private static func isEstablished(_ connection: inet_diag_msg) -> Bool {
        var request = inet_diag_req_v2()
        (request.sdiag_family, request.id) = (connection.idiag_family, connection.id)
        var isEstablished = false
        // The kernel responds with an error if the connection is gone.
        try? SocketDiagnostics().query(request, isDump: false) { isEstablished = $0.idiag_state == established }
        return isEstablished
    }

    private static func search() throws(SystemError) -> inet_diag_msg? {
        let diagnostics = try SocketDiagnostics()
        var found: inet_diag_msg?
        for family in [AF_INET, AF_INET6] {
            // Either side may have opened the connection. The kernel takes port 0 for any port.
            for (local, remote) in [(0, port), (port, 0)] where found == nil {
                var request = inet_diag_req_v2()
                (request.sdiag_family, request.idiag_states) = (UInt8(family), 1 << UInt32(established))
                (request.id.idiag_sport, request.id.idiag_dport) = (local.bigEndian, remote.bigEndian)
                try diagnostics.query(request, isDump: true) { found = $0 }
            }
        }
        return found
    }
}
