import CLinux
import Glibc
import Synchronization

/// Blocking resolution of host names to IP addresses.
public enum HostResolver {
    /// A function that returns the addresses of a host in order of preference, or the reason why there are none. It may
    /// block for many seconds.
    public typealias LookUp = @Sendable (_ host: String) -> (found: [IPAddress], problem: String)

    private static let installed = Lock(Callback(system))

    /// The lookup function for everything that this process connects to. It is `system` until `install` is called.
    public static let shared: LookUp = { host in installed.withLock { $0 }.call(host) }

    public static func install(_ lookUp: @escaping LookUp) { installed.withLock { $0 = Callback(lookUp) } }

    /// The lookup function that uses getaddrinfo(3) and therefore the machine's configured name sources.
    public static let system: LookUp = { host in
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
            if let ip = HostResolver.socketAddress(entry.pointee)?.ip, !found.contains(ip) { found.append(ip) }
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
