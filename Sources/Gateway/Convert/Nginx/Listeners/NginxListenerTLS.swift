/// Combines the TLS settings of the servers that share a listener.
struct NginxListenerTLS {
    /// The default server comes first.
    let servers: [NginxVirtualServer]
    let draft: Draft

    private var defaultScope: NginxScope { servers[0].scope }

    func setting() -> Setting {
        let accepting = servers.filter { !$0.scope.isOn("ssl_reject_handshake") }
        var tls: Members = ["certificates": .texts(accepting.flatMap(certificates).distinct)]
        tls["acme", "names"] = .texts(accepting.flatMap(renewedNames).distinct.sorted())
        tls["unknownServerName"] = unknownServerName()
        tls["clientCertificates"] = clientCertificates(of: accepting)
        tls["minimumVersion"] = minimumVersion()
        tls["alpn"] = .texts(defaultScope.last("ssl_alpn")?.used().arguments ?? [])
        if !defaultScope.isOn("ssl_session_tickets", default: true) { tls["sessionTickets"] = false }
        return .object(tls)
    }

    private func certificates(of server: NginxVirtualServer) -> [String] {
        zip(server.scope.all(["ssl_certificate"]), server.scope.all(["ssl_certificate_key"])).compactMap { chain, key in
            guard !chain.value.contains("$"), !key.value.contains(where: "$:".contains) else {
                chain.fail("only files are converted; see `certificateDirectory` in docs/security/tls.md")
                return nil
            }
            return draft.setup.certificate([chain.file, key.file].distinct)
        }
    }

    private func renewedNames(of server: NginxVirtualServer) -> [String] {
        server.scope.all(["ssl_certificate"]).flatMap { chain in
            CertificateRenewal.acmeNames(replacing: chain.value, of: server.names, at: chain)
        }
    }

    private func unknownServerName() -> Setting? {
        for server in servers.dropFirst() where server.scope.isOn("ssl_reject_handshake") && !server.names.isEmpty {
            server.scope.last("ssl_reject_handshake")?.fail(
                "only names without a certificate can be refused; see `unknownServerName` in docs/security/tls.md")
        }
        guard defaultScope.isOn("ssl_reject_handshake") else { return nil }
        defaultScope.last("ssl_reject_handshake")?.report(
            "the certificates decide which names are refused, not `server_name`")
        return "refuse"
    }

    /// The version is chosen before the server name is known, so only the default server's line counts.
    private func minimumVersion() -> Setting? {
        guard let line = defaultScope.last("ssl_protocols")?.used() else { return nil }
        if line.arguments.contains(where: { !$0.isOne(of: "TLSv1.2 TLSv1.3") }) {
            line.report("clients need at least TLS 1.2")
        }
        return line.arguments == ["TLSv1.3"] ? "1.3" : nil
    }

    private func clientCertificates(of accepting: [NginxVirtualServer]) -> Setting? {
        let verifying = accepting.filter { $0.scope.isOn("ssl_verify_client") }
        guard let line = verifying.first?.scope.last("ssl_verify_client") else { return nil }
        let authorities = verifying.map { Self.clientAuthority(in: $0.scope) }.distinct
        if authorities.count > 1 { line.fail("a listener has one CA for clients; use another port") }
        var settings = authorities[0]
        settings["mode"] = accepting.allSatisfy(\.requiresCertificate) ? "required" : "optional"
        if verifying.count == accepting.count { return .object(settings) }
        settings["hosts"] = .texts(verifying.flatMap(\.names).distinct)
        if settings["hosts"] == nil {
            line.report(
                "the clients of all hosts on this port are asked for a certificate; see `clientCertificates.hosts`")
        } else if verifying[0] === servers[0] {
            line.report("only clients that use one of the server's names can present a certificate")
        }
        return .object(settings)
    }

    private static func clientAuthority(in scope: NginxScope) -> Members {
        if let line = scope.last("ssl_verify_client"), line.value == "optional_no_ca" {
            line.fail("the gateway accepts only certificates of its `authority`; see docs/security/tls.md")
        }
        let authorities = ["ssl_client_certificate", "ssl_trusted_certificate"].compactMap(scope.file).distinct
        if authorities.count > 1 {
            scope.last("ssl_trusted_certificate")?.report(
                "if clients have certificates of these CAs, add them to `authority`")
        }
        return [
            "authority": authorities.first.map(Setting.text),
            "revocationLists": scope.file("ssl_crl").map(Setting.text),
        ]
    }
}
