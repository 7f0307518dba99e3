/// How HAProxy talks to a server: with which TLS settings, HTTP version and PROXY header.
struct HAProxyConnection {
    let usesTLS: Bool
    private(set) var proxyProtocol: Setting?
    private(set) var httpVersion: Setting?
    private var serverName: String?
    private let line: Directive
    private let verifies: Bool
    private let authority: String?
    private let otherTLSSettings: Members

    init(_ options: inout Keywords, of line: Directive, in proxy: ProxySection) throws(Unsupported) {
        self.line = line
        usesTLS = options.has("ssl")
        verifies = (options.take("verify") ?? proxy.last("ssl-server-verify")?.used().value) != "none"
        authority = options.take("ca-file").flatMap { $0 == "@system-ca" ? nil : proxy.path($0, base: "ca-base") }
        otherTLSSettings = [
            "certificate": options.take("crt").map { ["certificate": .text(proxy.path($0, base: "crt-base"))] },
            "minimumVersion": TLSOptions.minimumVersion(&options, usesTLS: usesTLS, at: line),
        ]
        serverName = options.take("verifyhost")
        if let expression = options.take("sni"), usesTLS {
            serverName = try Self.serverName(from: expression, in: proxy)
        }
        proxyProtocol = proxyProtocol(&options)
        httpVersion = try httpVersion(&options, isHTTP: proxy.isHTTP)
    }

    var members: Members { ["tls": usesTLS ? tls() : nil, "protocol": httpVersion, "proxyProtocol": proxyProtocol] }

    /// Health checks can use these settings even if the traffic does not, and can send another name.
    func tls(serverName otherName: String? = nil) -> Setting {
        let name = otherName ?? serverName
        var members = Members()
        if verifies { members["authority"] = authority.map(Setting.text) }
        members["serverName"] = name.map(Setting.text)
        if !verifies {
            members["verify"] = false
        } else if name == nil, authority != nil {
            // HAProxy compares no name unless the line gives one.
            members["verify"] = "chain"
        } else if name == nil {
            line.report("the server's certificate must now have the name or address in this line; see `tls.serverName`")
        }
        return .object(members + otherTLSSettings)
    }

    private static func serverName(from expression: String, in proxy: ProxySection) throws(Unsupported) -> String {
        if let name = expression.removing(prefix: "str(")?.removing(suffix: ")") { return name }
        let hostRule = proxy.section.all("http-request set-header").last { $0.value.lowercased() == "host" }
        guard expression.lowercased().contains("hdr(host)"), let words = hostRule?.arguments, words.count == 2,
            !words[1].contains("%")
        else {
            throw Unsupported(
                "the server name cannot come from the request; write `sni str(NAME)` in a backend for each name, or "
                    + "remove `sni` if the server needs none")
        }
        return Endpoint(words[1]).host
    }

    private func proxyProtocol(_ options: inout Keywords) -> Setting? {
        let sendsVersion1 = options.has("send-proxy")
        let variants = "send-proxy-v2 send-proxy-v2-ssl send-proxy-v2-ssl-cn".words.filter { options.has($0) }
        if options.has("proxy-v2-options") || variants.contains(where: { $0 != "send-proxy-v2" }) {
            line.report("the PROXY header has only addresses, so the server cannot learn from it that TLS was used")
        }
        if !variants.isEmpty { return "v2" }
        return sendsVersion1 ? "v1" : nil
    }

    private func httpVersion(_ options: inout Keywords, isHTTP: Bool) throws(Unsupported) -> Setting? {
        let offered = options.take("alpn")?.split(separator: ",") ?? []
        switch options.take("proto") {
        case "h2": return "http2"
        case "h1": return nil
        case nil: break
        default: throw Unsupported("for FastCGI, see docs/traffic/php.md")
        }
        guard usesTLS, !offered.isEmpty else { return nil }
        guard isHTTP else { throw Unsupported("TCP connections to backends have no ALPN; pass TLS through instead") }
        guard offered.contains("h2") else { return nil }
        // A connection with a PROXY header cannot be shared, so it takes the server's other choice.
        if proxyProtocol != nil, offered.contains("http/1.1") { return nil }
        // HAProxy also falls back to HTTP/1.1 if the server selects nothing.
        return "auto"
    }
}
