import Glibc
import HTTP
import Model
import Posix
import TLS

/// The problems and warnings from checking this node's copies of the certificate and key files that a gateway file
/// names.
package struct CertificateDiagnostics: Sendable {
    /// Errors in certificate or key files that a new configuration introduces. Any such error rejects that
    /// configuration.
    package private(set) var problems: [String] = []
    /// Errors in certificate or key files that were already in use, and certificates that expire soon or that clients
    /// may reject. They do not reject the configuration.
    package private(set) var warnings: [String] = []

    /// The names in the usable certificate files of each TLS listener, by the listener's name.
    package fileprivate(set) var certifiedNames: [String: [String]] = [:]

    package init() {}

    fileprivate mutating func add(_ problem: String, isAlreadyInUse: Bool) {
        if isAlreadyInUse { warnings.append(problem) } else { problems.append(problem) }
    }

    fileprivate mutating func warn(_ warning: String?, _ keyPath: String) {
        if let warning { warnings.append("\(keyPath): \(warning)") }
    }
}

extension GatewayConfiguration {
    /// Reads and checks the certificate and key files. `previous` is the configuration being replaced, if any.
    package func certificateDiagnostics(
        replacing previous: GatewayConfiguration? = nil, at now: Int = time(nil)
    ) -> CertificateDiagnostics {
        var diagnostics = CertificateDiagnostics()
        for (index, listener) in listeners.enumerated() {
            guard let settings = listener.tls?.settings else { continue }
            let previousSettings = previous?.listeners.first { $0.name == listener.name }?.tls?.settings
            diagnostics.certifiedNames[listener.name] = diagnostics.check(
                at: settings, previousSettings: previousSettings, hosts: hosts(of: listener), "listeners[\(index)].tls",
                now)
            if let acme = listener.tls?.acme {
                let isAlreadyInUse = previous?.listeners.first { $0.name == listener.name }?.tls?.acme == acme
                diagnostics.check(at: acme, isAlreadyInUse: isAlreadyInUse, "listeners[\(index)].tls.acme")
                diagnostics.warn(nonPublicNamesWarning(of: listener, acme), "listeners[\(index)].tls.acme")
                diagnostics.warn(uncertifiedWildcardWarning(of: listener, acme), "listeners[\(index)].tls.acme")
                diagnostics.warn(sharedAccountWarning(acme), "listeners[\(index)].tls.acme")
            }
        }
        diagnostics.warn(tooManyNamesWarning, "acme")
        diagnostics.warn(crowdedDomainWarning, "acme")
        // Many upstreams may share the same TLS settings, and loading the system's CA certificates is slow, so build
        // one TLS client context for each distinct set of settings.
        var clients: [TLSClientSettings: Result<TLSClientContext, TLSError>] = [:]
        for (index, upstream) in upstreams.enumerated() {
            for (key, settings) in upstream.tlsSettings {
                let client = clients[settings] ?? Result { () throws(TLSError) in try TLSClientContext(settings) }
                clients[settings] = client
                let keyPath = "upstreams[\(index)].\(key)"
                switch client {
                case .success(let client):
                    for expiry in client.expiries { diagnostics.warn(expiry.warning(at: now), keyPath) }
                case .failure(let failure):
                    let inUse = previous?.upstreams.first { $0.name == upstream.name }?.tlsSettings ?? []
                    diagnostics.add(
                        "\(keyPath): \(failure)", isAlreadyInUse: inUse.contains { $0.settings == settings })
                }
            }
        }
        return diagnostics
    }

    /// Returns whether `certificateDiagnostics` reads only what it also reads for `other`. Whole settings are compared,
    /// so that a new key with a path cannot be forgotten.
    package func hasOnlyTLSSettings(of other: GatewayConfiguration) -> Bool {
        let clients: Set<TLSClientSettings> = Set(other.upstreams.flatMap(\.tlsSettings).map(\.settings))
        let servers: [ListenerTLS] = other.listeners.compactMap(\.tls)
        return clients.isSuperset(of: upstreams.flatMap(\.tlsSettings).map(\.settings))
            && listeners.compactMap(\.tls).allSatisfy { tls in
                servers.contains { known in known.settings == tls.settings && known.acme == tls.acme }
            }
    }
}

extension GatewayConfiguration {
    /// Returns the hosts that the listener's routes serve, or nil if any name may be meant for it.
    private func hosts(of listener: Listener) -> [HostPattern]? {
        guard listener.forwarding == nil, partGrants.isEmpty, listener.tls?.settings.certificates.isEmpty == false
        else { return nil }
        let hosts = routes(of: listener).flatMap(\.hosts)
        return hosts.isEmpty || hosts.contains(.any) ? nil : hosts
    }

    private func uncertifiedWildcardWarning(of listener: Listener, _ acme: ACMESettings) -> String? {
        guard acme.dns == nil, acme.names.isEmpty else { return nil }
        for case .wildcard(let suffix) in routes(of: listener).flatMap(\.hosts) {
            return
                "*.\(suffix) gets no certificate, because a wildcard needs the DNS challenge; set dns, or list the hosts"
        }
        return nil
    }

    private func sharedAccountWarning(_ acme: ACMESettings) -> String? {
        let shared = withSharedAccount(acme)
        let isIgnored =
            acme.email != nil && acme.email != shared.email
            || acme.externalAccount != nil && acme.externalAccount != shared.externalAccount
        return isIgnored
            ? "listeners share one account for each directory, so an earlier listener's email and externalAccount apply"
            : nil
    }

    private var crowdedDomainWarning: String? {
        let weeklyLimit = 50
        let domains = wantedNames().filter { $0.directory == ACMESettings.defaultDirectory }.map {
            ($0.registeredDomain, 1)
        }
        let counts = Dictionary(domains, uniquingKeysWith: +)
        guard let (domain, count) = counts.max(by: { ($0.value, $1.key) < ($1.value, $0.key) }), count > weeklyLimit
        else { return nil }
        return "\(count) names are in \(domain), but Let's Encrypt issues \(weeklyLimit) new certificates a week for "
            + "one domain; use a wildcard with acme.dns"
    }

    private var tooManyNamesWarning: String? {
        let count = wantedNames().count
        guard count > GatewayLimits.managedNames else { return nil }
        return
            "there are \(count) names, but only the first \(GatewayLimits.managedNames) get certificates; use wildcards"
    }

    /// Returns a warning if the listener has no name to certify, or lists names that are not public and so get no ACME
    /// certificate.
    private func nonPublicNamesWarning(of listener: Listener, _ acme: ACMESettings) -> String? {
        let names = names(of: listener, acme)
        if names.isEmpty, acme.names.isEmpty {
            return "no route has a public host name, so there will be no certificate; add hosts, or set names"
        }
        let nonPublic = Set(acme.names).subtracting(names).sorted()
        return nonPublic.isEmpty
            ? nil
            : "\(nonPublic.joined(separator: ", ")): not a public name, so there will be no certificate; set directory"
    }
}

extension CertificateDiagnostics {
    fileprivate mutating func check(at acme: ACMESettings, isAlreadyInUse: Bool, _ keyPath: String) {
        do throws(TLSError) {
            if let authority = acme.caFile { _ = try PEMFile.certificates(authority) }
            if let account = acme.externalAccount { _ = try ACMEExternalAccountKey.read(account.key) }
        } catch { add("\(keyPath): \(error)", isAlreadyInUse: isAlreadyInUse) }
    }

    /// Returns the names in the usable certificates.
    fileprivate mutating func check(
        at settings: TLSServerSettings, previousSettings: TLSServerSettings?, hosts: [HostPattern]?, _ keyPath: String,
        _ now: Int
    ) -> [String] {
        var certified: [String] = []
        for files in settings.certificates {
            let isAlreadyInUse = previousSettings?.certificates.contains(files) ?? false
            do throws(TLSError) {
                let certificate = try ServerCertificate(files)
                certified += certificate.names
                warn(certificate.expiry.warning(at: now), keyPath)
                warn(certificate.warning, keyPath)
                if let hosts, !hosts.contains(where: { $0.isCovered(byOneOf: certificate.names) }) {
                    let names = certificate.names.prefix(3).joined(separator: ", ")
                    warn("\(files.certificate) is for \(names), which is no route's host; check the hosts", keyPath)
                }
                if let parseError = PEMFile.parseError(in: files.certificate) {
                    add("\(keyPath): \(parseError)", isAlreadyInUse: isAlreadyInUse)
                }
            } catch { add("\(keyPath): \(error)", isAlreadyInUse: isAlreadyInUse) }
        }
        if let directory = settings.certificateDirectory {
            do throws(TLSError) {
                let files = try CertificateDirectory.list(directory)
                if files.isEmpty { warn("\(directory) has no file named *.pem or *.crt", keyPath) }
                // Certificates fail independently, so a stray file must not keep a configuration from being applied.
                var found = CertificateDiagnostics()
                certified += found.check(
                    at: TLSServerSettings(certificates: files), previousSettings: nil, hosts: nil, keyPath, now)
                warnings += found.problems + found.warnings
            } catch { add("\(keyPath): \(error)", isAlreadyInUse: previousSettings?.certificateDirectory == directory) }
        }
        guard let clients = settings.clientCertificates else { return certified }
        let isAlreadyInUse = previousSettings?.clientCertificates?.paths == clients.paths
        do throws(TLSError) {
            let bundle = try ClientCABundle(clients.authority, revocationLists: clients.revocationLists)
            warn(bundle.expiry.warning(at: now), keyPath)
            warn(bundle.outdatedListWarning(at: now), keyPath)
            if let parseError = PEMFile.parseError(in: clients.authority) { throw parseError }
        } catch { add("\(keyPath): \(error)", isAlreadyInUse: isAlreadyInUse) }
        return certified
    }
}

extension HostPattern {
    /// Returns whether a certificate with these names may be valid for a host that this pattern matches.
    fileprivate func isCovered(byOneOf names: [String]) -> Bool {
        switch self {
        case .any: true
        // A certificate's names do not include its IP addresses.
        case .exact(let host):
            !isHostName(host[...])
                || names.contains { [host, "*" + host.drop { $0 != "." }].contains($0.lowercased()) }
        case .wildcard(let suffix): names.contains { $0.lowercased().hasSuffix("." + suffix) }
        }
    }
}
