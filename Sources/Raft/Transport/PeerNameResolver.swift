import CLinux
import Glibc
import Posix

/// Resolves peers' host names on a dedicated thread, because a lookup can block for a long time.
package final class PeerNameResolver: Sendable {
    package struct Answer: Sendable {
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

    /// A function that returns the addresses of a host in order of preference, or the reason why there are none. It may
    /// block for many seconds.
    package typealias LookUp = @Sendable (_ host: String) -> (found: [IPAddress], problem: String)

    private enum Request: Sendable {
        case resolve(String)
        case stop
    }

    private static let capacity = 256
    private let requests: Mailbox<Request>

    /// Starts the resolver thread, on which `deliver` is called with each result.
    init(lookUp: @escaping LookUp, deliver: @escaping @Sendable (Answer) -> Void) throws(SystemError) {
        let requests = try Mailbox<Request>(capacity: Self.capacity)
        self.requests = requests
        let thread = try Thread(name: "resolver", stackBytes: 512 << 10) {
            while true {
                requests.wait()
                for request in requests.drain() {
                    switch request {
                    case .resolve(let address): deliver(Self.answer(address, by: lookUp))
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

    private static func answer(_ address: String, by lookUp: LookUp) -> Answer {
        guard let colon = address.lastIndex(of: ":"), let port = UInt16(address[address.index(after: colon)...]) else {
            return Answer(address: address, found: [], problem: "not of the form host:port")
        }
        let (found, problem) = lookUp(String(address[..<colon]))
        return Answer(address: address, found: found.map { SocketAddress(ip: $0, port: port) }, problem: problem)
    }

    /// The default lookup function, which uses getaddrinfo(3) and therefore the machine's configured name sources.
    package static let system: LookUp = { host in
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        hints.ai_flags = AI_ADDRCONFIG
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, nil, &hints, &list)
        guard code == 0, list != nil else { return ([], String(cString: gai_strerror(code))) }
        defer { freeaddrinfo(list) }
        var found: [IPAddress] = []
        var next = list
        while let entry = next {
            next = entry.pointee.ai_next
            if let ip = PeerNameResolver.socketAddress(entry.pointee)?.ip, !found.contains(ip) { found.append(ip) }
        }
        return (found, found.isEmpty ? "neither IPv4 nor IPv6" : "")
    }

    private static func socketAddress(_ entry: addrinfo) -> SocketAddress? {
        var storage = sockaddr_storage()
        withUnsafeMutableBytes(of: &storage) { target in
            target.copyMemory(
                from: UnsafeRawBufferPointer(
                    start: entry.ai_addr, count: min(Int(entry.ai_addrlen), target.count)))
        }
        return SocketAddress(storage)
    }
}
