import CLinux
import Glibc
import Posix

/// Resolves peers' host names on a dedicated thread, because a lookup can block for a long time.
package final class PeerNameResolver: Sendable {
    package struct Resolution: Sendable {
        package var address: String
        /// The resolved addresses in the order in which to try them (RFC 6724).
        package var found: [SocketAddress]
        package var problem = ""

        package init(address: String, found: [SocketAddress], problem: String = "") {
            self.address = address
            self.found = found
            self.problem = problem
        }
    }

    private enum Request: Sendable {
        case resolve(String)
        case stop
    }

    private static let capacity = 256
    private let requests: Mailbox<Request>

    /// Starts the resolver thread, on which `deliver` is called with each result.
    init(lookUp: @escaping HostResolver.LookUp, deliver: @escaping @Sendable (Resolution) -> Void) throws(SystemError) {
        let requests = try Mailbox<Request>(capacity: Self.capacity)
        self.requests = requests
        let thread = try Thread(name: "resolver", stackBytes: 512 << 10) {
            while true {
                requests.wait()
                for request in requests.drain() {
                    switch request {
                    case .resolve(let address): deliver(Self.resolution(address, by: lookUp))
                    case .stop: return
                    }
                }
            }
        }
        // The thread is never joined, because a slow name server can block it for many seconds.
        thread.detach()
    }

    /// Asks the resolver thread to exit, without waiting for it.
    func stop() { requests.post(.stop) }

    /// Queues a lookup of a `host:port` address. Returns false if the queue is full.
    func resolve(_ address: String) -> Bool { requests.post(.resolve(address)) }

    private static func resolution(_ address: String, by lookUp: HostResolver.LookUp) -> Resolution {
        guard let colon = address.lastIndex(of: ":"), let port = UInt16(address[address.index(after: colon)...]) else {
            return Resolution(address: address, found: [], problem: "not of the form host:port")
        }
        let (found, problem) = lookUp(String(address[..<colon]))
        return Resolution(address: address, found: found.map { SocketAddress(ip: $0, port: port) }, problem: problem)
    }

}
