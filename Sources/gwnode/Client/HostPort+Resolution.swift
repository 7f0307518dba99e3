import HTTP
import Posix

struct HostResolutionError: Error, CustomStringConvertible {
    let description: String
}

extension HostPort {
    /// Returns at least one address of the host, in order of preference.
    func resolved() throws(HostResolutionError) -> [SocketAddress] {
        if let numericAddress { return [numericAddress] }
        let (found, problem) = HostResolver.shared(host)
        if found.isEmpty { throw HostResolutionError(description: "cannot resolve \(host): \(problem)") }
        return found.map { SocketAddress(ip: $0, port: port) }
    }
}
