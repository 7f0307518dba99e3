import Glibc
import Posix
import TLS

/// The problems and warnings from checking this node's copies of the certificate and key files that a gateway file
/// names.
package struct CertificateDiagnostics: Sendable {
    /// Errors in files that the configuration change introduces. Any such error rejects the change.
    package private(set) var problems: [String] = []
    /// Errors in files that were already in use, and certificates that expire soon or that clients may reject.
    package private(set) var warnings: [String] = []

    fileprivate mutating func add(_ problem: String, isKnown: Bool) {
        if isKnown { warnings.append(problem) } else { problems.append(problem) }
    }

    fileprivate mutating func warn(_ warning: String?, _ place: String) {
        if let warning { warnings.append("\(place): \(warning)") }
    }
}

extension GatewayConfiguration {
    /// Reads and checks the certificate and key files. `previous` is the configuration being replaced, if any.
    package func certificateFindings(
        replacing former: GatewayConfiguration? = nil, at now: Int = time(nil)
    ) -> CertificateDiagnostics {
        var findings = CertificateDiagnostics()
        for (index, listener) in listeners.enumerated() {
            guard let settings = listener.tls?.settings else { continue }
            let known = former?.listeners.first { $0.name == listener.name }?.tls?.settings
            findings.look(at: settings, known: known, "listeners[\(index)].tls", now)
            if let acme = listener.tls?.acme {
                let isKnown = former?.listeners.first { $0.name == listener.name }?.tls?.acme == acme
                findings.look(at: acme, isKnown: isKnown, "listeners[\(index)].tls.acme")
                findings.warn(unownedNames(of: listener, acme), "listeners[\(index)].tls.acme")
            }
        }
        // Many upstreams may share the same TLS settings, and loading the system's CA certificates is slow, so cache
        // the clients.
        var clients: [TLSClientSettings: Result<TLSClientContext, TLSError>] = [:]
        for (index, upstream) in upstreams.enumerated() {
            guard let settings = upstream.tls else { continue }
            let client = clients[settings] ?? Result { () throws(TLSError) in try TLSClientContext(settings) }
            clients[settings] = client
            let place = "upstreams[\(index)].tls"
            switch client {
            case .success(let client): for end in client.ends { findings.warn(end.warning(at: now), place) }
            case .failure(let failure):
                let known = former?.upstreams.first { $0.name == upstream.name }?.tls
                findings.add("\(place): \(failure)", isKnown: known == settings)
            }
        }
        return findings
    }
}

extension GatewayConfiguration {
    /// Returns a warning if the listener has no name to certify, or lists names that are not public and so get no ACME
    /// certificate.
    private func unownedNames(of listener: Listener, _ acme: ACMESettings) -> String? {
        let names = names(of: listener, acme)
        if names.isEmpty, acme.names.isEmpty {
            return "no route has a public host name, so there will be no certificate; add hosts, or set names"
        }
        let unowned = acme.names.filter { !names.contains($0) }
        return unowned.isEmpty
            ? nil
            : "\(unowned.joined(separator: ", ")): not a public name, so there will be no certificate; set directory"
    }
}

extension CertificateDiagnostics {
    fileprivate mutating func look(at acme: ACMESettings, isKnown: Bool, _ place: String) {
        do throws(TLSError) {
            if let authority = acme.authority { _ = try PEMFile.certificates(authority) }
            if let account = acme.externalAccount { _ = try ExternalAccountKey.read(account.key) }
        } catch { add("\(place): \(error)", isKnown: isKnown) }
    }

    fileprivate mutating func look(
        at settings: TLSServerSettings, known: TLSServerSettings?, _ place: String, _ now: Int
    ) {
        for files in settings.certificates {
            let isKnown = known?.certificates.contains(files) ?? false
            do throws(TLSError) {
                let certificate = try ServerCertificate(files)
                warn(certificate.end.warning(at: now), place)
                warn(certificate.advice, place)
                if let flaw = PEMFile.flaw(in: files.certificate) { add("\(place): \(flaw)", isKnown: isKnown) }
            } catch { add("\(place): \(error)", isKnown: isKnown) }
        }
        guard let authority = settings.clientCertificates?.authority else { return }
        let isKnown = known?.clientCertificates?.authority == authority
        do throws(TLSError) {
            warn(try ClientCABundle(authority).end.warning(at: now), place)
            if let flaw = PEMFile.flaw(in: authority) { throw flaw }
        } catch { add("\(place): \(error)", isKnown: isKnown) }
    }
}
