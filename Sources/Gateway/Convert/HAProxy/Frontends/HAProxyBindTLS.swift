import Posix

/// Translates the TLS keywords of a `bind` line.
struct HAProxyBindTLS {
    let line: Directive
    let frontend: ProxySection
    let isHTTP: Bool
    let draft: Draft

    /// Takes the keywords, and returns the listener's settings for them.
    func take(_ options: inout Keywords) throws(Unsupported) -> Members {
        let usesTLS = options.has("ssl")
        var paths = options.takeAll("default-crt") + options.takeAll("crt")
        for list in options.takeAll("crt-list") { paths += try certificates(inList: list) }
        var protocols = options.take("alpn")?.split(separator: ",").map(String.init)
        if options.has("no-alpn") { protocols = [] }
        let settings: Members = [
            "clientCertificates": clientCertificates(&options),
            "minimumVersion": TLSOptions.minimumVersion(&options, usesTLS: usesTLS, at: line),
            "alpn": isHTTP ? nil : .texts(protocols ?? []),
            "unknownServerName": options.has("strict-sni") ? "refuse" : nil,
            "sessionTickets": options.has("no-tls-tickets") ? false : nil,
        ]
        guard usesTLS else { return [:] }
        reportOldCiphers(options.take("ciphers"))
        let certificates = try certificates(at: paths.map { frontend.path($0, base: "crt-base") }.distinct)
        let refusesHTTP2 = isHTTP && protocols?.contains("h2") == false
        return ["tls": .object(certificates + settings), "http2": refusesHTTP2 ? false : nil]
    }

    private func reportOldCiphers(_ own: String?) {
        guard let source = own == nil ? frontend.last("ssl-default-bind-ciphers") : line else { return }
        let added = (own ?? source.value).split(separator: ":").filter { $0.first?.isLetter == true }
        if added.allSatisfy({ $0.contains("GCM") || $0.contains("CHACHA20") || $0 == "PROFILE=SYSTEM" }) { return }
        source.report("old clients that have only CBC ciphers can no longer connect")
    }

    private func clientCertificates(_ options: inout Keywords) -> Setting? {
        let authority = options.take("ca-file").map { Setting.text(frontend.path($0, base: "ca-base")) }
        let revocations = options.take("crl-file").map { Setting.text(frontend.path($0, base: "ca-base")) }
        guard let mode = options.take("verify"), mode != "none" else { return nil }
        return ["authority": authority, "mode": .text(mode), "revocationLists": revocations]
    }

    private func certificates(inList path: String) throws(Unsupported) -> [String] {
        var paths: [String] = []
        for entry in try draft.reader.list(path, at: line.line) {
            let bracketed = entry.drop { $0 != "[" }.dropFirst().prefix { $0 != "]" }
            let harmless = "alpn ocsp-update ciphers ciphersuites".words
            var options = Keywords(String(bracketed).words, withValues: TLSOptions.valued + harmless)
            guard options.take("ssl-min-ver") ?? "TLSv1.2" == "TLSv1.2",
                (try? options.requireNoOthers(than: harmless)) != nil
            else {
                throw Unsupported("its list has TLS settings for single certificates; see `clientCertificates.hosts`")
            }
            if entry.words.count > 1 {
                line.report(
                    "certificates are chosen by their own names, and the list's filters and options are ignored")
            }
            paths += entry.words.prefix(1)
        }
        return paths
    }

    private func certificates(at paths: [String]) throws(Unsupported) -> Members {
        if paths.contains(where: { $0.hasPrefix("@") }) {
            throw Unsupported("a `crt-store` is not converted; name the certificate's file")
        }
        let directories = paths.filter(isDirectory)
        guard directories.count <= 1 else { throw Unsupported("a listener has one directory of certificates") }
        if !directories.isEmpty {
            line.report(
                "every node needs this directory, with files named *.pem or *.crt; give those with keys the mode 640 "
                    + "and the group gwnode-keys (docs/security/tls.md), because a key that all users can read is "
                    + "refused, and without any the port stays closed")
        }
        let files = paths.filter { !directories.contains($0) }
        return [
            "certificates": .texts(files.map { draft.setup.certificate([$0] + separateKey(of: $0)) }),
            "certificateDirectory": directories.first.map { .text($0.withoutFinalSlash) },
            "acme": Setting.texts(files.flatMap(acmeNames).distinct).map { ["names": $0] },
        ]
    }

    /// The name has to decide if the path does not exist on this machine.
    private func isDirectory(_ path: String) -> Bool {
        if !draft.reader.access.match("\(path.withoutFinalSlash)/*").isEmpty { return true }
        if draft.reader.access.read(path) != nil { return false }
        return path.hasSuffix("/") || path.hasSuffix(".d") || !path.baseName.contains(".")
    }

    private func separateKey(of path: String) -> [String] {
        var stem = path
        if frontend.last("ssl-load-extra-del-ext")?.used() != nil { stem = path.removing(suffix: ".crt") ?? path }
        return Array(draft.reader.access.match("\(stem).key").prefix(1))
    }

    /// A `bind` line does not tell a certificate's names, but certbot calls its directory after the first.
    private func acmeNames(of path: String) -> [String] {
        let directory = path.split(separator: "/").drop { $0 != "live" }.dropFirst().dropLast().prefix(1)
        let hosts = isHTTP ? directory.map(String.init) : []
        let names = CertificateRenewal.acmeNames(replacing: path, of: hosts, at: line)
        if !names.isEmpty { line.report("add the certificate's other names to `acme.names`, or they will expire") }
        return names
    }
}
