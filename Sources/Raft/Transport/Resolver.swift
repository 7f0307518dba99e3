import CLinux
import Glibc
import Posix

/// Turns names into addresses on a thread of its own, for that takes as long as a name server likes.
package final class Resolver: Sendable {
    package struct Answer: Sendable {
        package var address: String
        /// All that were found, in the order in which to try them (RFC 6724).
        package var found: [SocketAddress]
        package var problem = ""

        package init(address: String, found: [SocketAddress], problem: String = "") {
            self.address = address
            self.found = found
            self.problem = problem
        }
    }

    /// The addresses of a host, the best first, or why there are none. It may take many seconds.
    package typealias LookUp = @Sendable (_ host: String) -> (found: [IPAddress], problem: String)

    private enum Request: Sendable {
        case resolve(String)
        case stop
    }

    private static let capacity = 256
    private let requests: Mailbox<Request>

    /// `deliver` is called on the resolver's thread.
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
        // A name server may keep it for many seconds.
        thread.detach()
    }

    /// Its thread is not waited for.
    func stop() { requests.post(.stop) }

    /// False when too many wait.
    func resolve(_ address: String) -> Bool { requests.post(.resolve(address)) }

    private static func answer(_ address: String, by lookUp: LookUp) -> Answer {
        guard let colon = address.lastIndex(of: ":"), let port = UInt16(address[address.index(after: colon)...]) else {
            return Answer(address: address, found: [], problem: "not of the form host:port")
        }
        let (found, problem) = lookUp(String(address[..<colon]))
        return Answer(address: address, found: found.map { SocketAddress(ip: $0, port: port) }, problem: problem)
    }

    /// What the C library finds, from whatever source the machine is set up for.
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
            if let ip = Resolver.socketAddress(entry.pointee)?.ip, !found.contains(ip) { found.append(ip) }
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
