import CLinux
import Posix

/// Finds out whether any program on this machine has a BGP connection, without which no router learns of an address.
package struct BGPConnectionFinder {
    private static let port: UInt16 = 179
    private static let established: UInt8 = 1
    /// The time between two searches for a second family.
    private static let searchInterval: Nanoseconds = .seconds(5)

    /// One connection of each family. Asking for it is cheap, whereas a search visits all of the machine's sockets.
    private var known: [inet_diag_msg] = []
    private var nextSearch: Instant = .zero

    package init() {}

    /// - Parameter wanted: The families that are worth a search while there is a connection of another one.
    package mutating func families(wanting wanted: BGPFamilies, at now: Instant) throws(SystemError) -> BGPFamilies {
        let isIntact = known.allSatisfy(Self.isEstablished)
        if !isIntact || known.isEmpty || now >= nextSearch && !families.isSuperset(of: wanted) {
            (known, nextSearch) = (try Self.search(), now + Self.searchInterval)
        }
        return families
    }

    private var families: BGPFamilies { BGPFamilies(known.map(Self.family)) }

    private static func family(of connection: inet_diag_msg) -> BGPFamilies {
        let peer = connection.id.idiag_dst
        let isMapped = peer.0 == 0 && peer.1 == 0 && peer.2 == UInt32(0xffff).bigEndian
        return connection.idiag_family == UInt8(AF_INET) || isMapped ? .ipv4 : .ipv6
    }

    private static func isEstablished(_ connection: inet_diag_msg) -> Bool {
        var request = inet_diag_req_v2()
        (request.sdiag_family, request.id) = (connection.idiag_family, connection.id)
        var isEstablished = false
        // The kernel responds with an error if the connection is gone.
        try? SocketDiagnostics().query(request, isDump: false) { isEstablished = $0.idiag_state == established }
        return isEstablished
    }

    private static func search() throws(SystemError) -> [inet_diag_msg] {
        let diagnostics = try SocketDiagnostics()
        var found: [inet_diag_msg] = []
        for family in [AF_INET, AF_INET6] {
            // Either side may have opened the connection. The kernel takes port 0 for any port.
            for (local, remote) in [(0, port), (port, 0)] {
                var request = inet_diag_req_v2()
                (request.sdiag_family, request.idiag_states) = (UInt8(family), 1 << UInt32(established))
                (request.id.idiag_sport, request.id.idiag_dport) = (local.bigEndian, remote.bigEndian)
                try diagnostics.query(request, isDump: true) { connection in
                    if !found.contains(where: { Self.family(of: $0) == Self.family(of: connection) }) {
                        found.append(connection)
                    }
                }
            }
        }
        return found
    }
}
