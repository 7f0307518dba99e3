import CLinux
import Glibc
import HTTP
import Posix

struct HostResolutionError: Error, CustomStringConvertible {
    let description: String
}

extension HostPort {
    /// Resolves the host with getaddrinfo(3). Returns at least one address, in order of preference.
    func resolved() throws(HostResolutionError) -> [SocketAddress] {
        if let numericAddress { return [numericAddress] }
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, nil, &hints, &found)
        guard code == 0, let first = found else {
            throw HostResolutionError(description: "cannot resolve \(host): \(String(cString: gai_strerror(code)))")
        }
        defer { freeaddrinfo(first) }
        var addresses: [SocketAddress] = []
        var next: UnsafeMutablePointer<addrinfo>? = first
        while let entry = next {
            var storage = sockaddr_storage()
            memcpy(&storage, entry.pointee.ai_addr, Int(entry.pointee.ai_addrlen))
            if let address = SocketAddress(storage) { addresses.append(SocketAddress(ip: address.ip, port: port)) }
            next = entry.pointee.ai_next
        }
        if addresses.isEmpty { throw HostResolutionError(description: "\(host) has no IP address") }
        return addresses
    }
}
