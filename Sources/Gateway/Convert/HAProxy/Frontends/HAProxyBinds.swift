/// Translates the `bind` lines of a frontend into listeners.
struct HAProxyBinds {
    struct Listener {
        /// Its position among the draft's listeners.
        let index: Int
        let name: String
        let port: String
        let hasTLS: Bool
    }

    private typealias Socket = (address: String?, port: String, settings: Members, line: Directive)

    let frontend: ProxySection
    let isHTTP: Bool
    let draft: Draft

    private static let needless = "name id ciphers ciphersuites curves ssl-max-ver maxconn backlog process thread npn"
        .words
    private static let valued = needless + "crt crt-list ca-file crl-file verify alpn proto ssl-min-ver interface".words

    func convert() -> [Listener] {
        // An old spelling puts the address on the section's own line.
        let hasOwnAddress = frontend.section.arguments.dropFirst().first?.contains(":") == true
        let lines = (hasOwnAddress ? [frontend.section] : []) + frontend.all(["bind"])
        if lines.isEmpty { frontend.section.fail("it has no `bind`") }
        let groups = lines.converted(sockets).flatMap(\.self).grouped { [Setting.text($0.port), .object($0.settings)] }
        return groups.map { sockets in
            let (addresses, port, settings) = (sockets.map(\.address), sockets[0].port, sockets[0].settings)
            let name = draft.addListener(
                groups.count == 1 ? frontend.name : "\(frontend.name)-\(port)", port: port, addresses: addresses,
                settings,
                sources: sockets.map(\.line) + [frontend.section])
            return Listener(index: draft.listeners.count - 1, name: name, port: port, hasTLS: settings["tls"] != nil)
        }
    }

    private func sockets(of line: Directive) throws(Unsupported) -> [Socket] {
        let words = line.arguments.dropFirst(line.name == "bind" ? 0 : 1)
        if line.value.hasPrefix("quic") {
            line.report(Note.http3)
            return []
        }
        var options = Keywords(words.dropFirst(), withValues: Self.valued)
        let tls = tls(&options, of: line)
        let settings: Members = [
            "tls": options.has("ssl") ? tls : nil, "http2": options.take("proto") == "h2" ? true : nil,
            "proxyProtocolFrom": options.has("accept-proxy") ? .anyProxy(for: line) : nil,
        ]
        try options.requireNoOthers(than: Self.needless + "v4v6 v6only transparent defer-accept tfo allow-0rtt".words)
        return try (words.first ?? "").split(separator: ",").map { text throws(Unsupported) in
            let endpoint = Endpoint(String(text))
            return (try endpoint.listenAddress(), endpoint.port ?? "", settings, line)
        }
    }

    private func tls(_ options: inout Keywords, of line: Directive) -> Setting {
        let paths = options.takeAll("crt").map { frontend.path($0, base: "crt-base") }
        let directory = paths.first { $0.hasSuffix("/") || !$0.baseName.contains(".") || $0.hasSuffix(".d") }
        // A `bind` line does not tell a certificate's names.
        for path in paths where path != directory {
            _ = CertificateRenewal.acmeNames(replacing: path, of: [], at: line)
        }
        let files = ["ca-file", "crl-file"].map {
            options.take($0).map { Setting.text(frontend.path($0, base: "ca-base")) }
        }
        let mode = options.take("verify").flatMap { $0 == "none" ? nil : Setting.text($0) }
        let version =
            options.take("ssl-min-ver") ?? frontend.last("ssl-default-bind-options")?.argument(after: "ssl-min-ver")
        let protocols = options.take("alpn")?.split(separator: ",").map(String.init) ?? []
        return [
            "certificates": .texts(paths.filter { $0 != directory }.map { draft.setup.certificate([$0]) }),
            "certificateDirectory": directory.map { .text($0.withoutFinalSlash) },
            "clientCertificates": mode.map { ["authority": files[0], "mode": $0, "revocationLists": files[1]] },
            "minimumVersion": version == "TLSv1.3" || options.has("no-tlsv12") || options.has("force-tlsv13")
                ? "1.3" : nil, "alpn": isHTTP ? nil : .texts(protocols),
            "unknownServerName": options.has("strict-sni") ? "refuse" : nil,
        ]
    }
}
