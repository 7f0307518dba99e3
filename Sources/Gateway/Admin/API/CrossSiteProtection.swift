import Posix

/// Prevents web pages that an operator visits from calling the admin API through the operator's browser.
package enum CrossSiteProtection {
    /// Returns a 403 response if the request must not be served, and nil otherwise. This defends against two attacks:
    /// - DNS rebinding, where an attacker's name resolves to this machine. `Host` must be an IP address, `localhost` or
    ///   one of `allowedHosts`. Pass nil to allow any host when clients must present a token, which an attacker's page
    ///   does not know.
    /// - Cross-site requests. `Sec-Fetch-Site` must be `same-origin` or `none`. For browsers that do not send it,
    ///   `Origin` must match `Host`. Its scheme may be HTTPS because a proxy in front of the server can terminate TLS.
    package static func rejection(of fields: AdminRequest.Fields, allowedHosts: Set<String>?) -> AdminResponse? {
        guard let host = fields.host else {
            return .problem(403, "the Host header is missing", hint: "send the node's address in it")
        }
        if let allowedHosts, !isTrusted(host: host, allowedHosts) {
            return .problem(
                403, "the admin API does not accept this host name",
                hint: "use the node's address, or set adminToken: with a token, any host name works")
        }
        if let site = fields.fetchSite {
            if site == "same-origin" || site == "none" { return nil }
            return .problem(403, "pages of other sites may not use the admin API")
        }
        if let origin = fields.origin, origin != "http://\(host)", origin != "https://\(host)" {
            return .problem(
                403, "pages of other origins may not use the admin API",
                hint: "a reverse proxy in front of it must keep the Host header")
        }
        return nil
    }

    private static func isTrusted(host: String, _ allowedHosts: Set<String>) -> Bool {
        if SocketAddress(host) != nil || IPAddress(host)?.isIPv4 == true { return true }
        if host.hasPrefix("["), host.hasSuffix("]") { return IPAddress(String(host.dropFirst().dropLast())) != nil }
        let name = host.split(separator: ":", omittingEmptySubsequences: false)[0].lowercased()
        return name == "localhost" || allowedHosts.contains(name)
    }
}
