import Glibc
import Posix

/// The HTTP proxy through which the gateway's own HTTPS requests go, as `HTTPS_PROXY` and `NO_PROXY` name it.
public struct OutboundProxy: Sendable {
    private enum Exemption {
        case everything
        case network(IPNetwork)
        /// The name and all names below it, on one port or on all.
        case domain(String, port: UInt16?)
    }

    /// The proxy of this process's environment. As in curl, the lowercase variables take precedence.
    public static let environment: OutboundProxy? = {
        func value(_ name: String) -> String? {
            getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
        }
        let exemptions = value("no_proxy") ?? value("NO_PROXY") ?? ""
        return (value("https_proxy") ?? value("HTTPS_PROXY")).map { OutboundProxy($0, exemptions: exemptions) }
    }()

    /// Nil if the URL is invalid. Requests then fail, because sending them directly would bypass the proxy silently.
    private let address: HostPort?
    private let authorization: String?
    private let exemptions: [Exemption]

    /// - Parameters:
    ///   - url: `http://USER:PASSWORD@HOST:PORT`, of which only the host is required.
    ///   - exemptions: Domains, IP addresses and networks, separated by commas or spaces, or `*`.
    public init(_ url: String, exemptions: String = "") {
        let rest = url.lowercased().hasPrefix("http://") ? url.dropFirst("http://".count) : url[...]
        let at = rest.lastIndex(of: "@")
        let userInfo = at.map { String(rest[..<$0]) }
        let credentials = userInfo.map { PercentEncoding.decode($0) ?? $0 }
        authorization = credentials.map {
            "Basic " + Base64.standard.encode(Array(($0.contains(":") ? $0 : $0 + ":").utf8))
        }
        let server = HTTPURL("http://" + rest[(at.map(rest.index(after:)) ?? rest.startIndex)...])
        let hasOtherScheme = rest.prefix { $0 != "/" }.hasSuffix(":")
        address = server?.target == "/" && !hasOtherScheme ? server?.hostPort : nil
        self.exemptions = exemptions.lowercased().split { $0 == "," || $0.isWhitespace }.map(Self.exemption)
    }

    private static func exemption(_ entry: Substring) -> Exemption {
        if entry == "*" { return .everything }
        if let network = IPNetwork(parsing: entry.filter { $0 != "[" && $0 != "]" }) { return .network(network) }
        let name = String(entry.drop { $0 == "*" || $0 == "." })
        return HostPort(parsing: name).map { .domain($0.host, port: $0.port) } ?? .domain(name, port: nil)
    }

    /// Returns the proxy's address if the request for `url` has to go through it. This machine is always reached
    /// directly, because the proxy would take its names to mean itself.
    public func address(for url: HTTPURL) throws(HTTPClientError) -> HostPort? {
        let server = url.hostPort
        let ip = IPAddress(server.host)
        guard url.isHTTPS, ip?.isLoopback != true, !Self.isName(server.host, within: "localhost") else { return nil }
        for exemption in exemptions {
            switch exemption {
            case .everything: return nil
            case .network(let network): if let ip, network.contains(ip) { return nil }
            case .domain(let domain, let port):
                if Self.isName(server.host, within: domain), port ?? server.port == server.port { return nil }
            }
        }
        // The value is not quoted, because it may hold a password.
        guard let address else { throw .proxy("HTTPS_PROXY is invalid; write it as http://HOST:PORT") }
        return address
    }

    private static func isName(_ name: String, within domain: String) -> Bool {
        let (name, domain) = (name.split(separator: "."), domain.split(separator: "."))
        return !domain.isEmpty && name.suffix(domain.count).elementsEqual(domain)
    }

    /// Asks the proxy at the other end of `connection` for a tunnel to `server` (RFC 9110 section 9.3.6). The proxy
    /// resolves the server's name.
    func openTunnel(to server: HostPort, on connection: HTTPClientConnection) throws(HTTPClientError) {
        let credentials = authorization.map { "Proxy-Authorization: \($0)\r\n" } ?? ""
        let head = "CONNECT \(server) HTTP/1.1\r\nHost: \(server)\r\nUser-Agent: gwnode\r\n\(credentials)\r\n"
        try connection.send(Array(head.utf8))
        // Only the head matters: a refusal ends the connection, and a success has no body, whatever its fields say.
        let status = try connection.receiveResponse(to: .head, bodyLimit: 0).status
        if 200..<300 ~= status { return }
        // Tinyproxy answers a wrong password with 401.
        let hint = status == 407 || status == 401 ? "; write HTTPS_PROXY as http://USER:PASSWORD@HOST:PORT" : ""
        throw .proxy("it answered CONNECT \(server) with \(status)\(hint)")
    }
}
