import Model

/// The cluster stores a copy of each certificate, which the ACME client of the replaced proxy does not renew.
enum CertificateRenewal {
    private static let clientDirectories: [String] = "letsencrypt certbot acme dehydrated lego".words

    /// A path does not show whether a hook builds the file from an ACME client's, as is usual with HAProxy.
    ///
    /// - Parameter settings: The `tls` of each listener.
    static func reminders(for settings: [Members]) -> [String] {
        var lines: [String] = []
        if settings.contains(where: { $0["acme"] != nil }) {
            lines.append(
                "After the cutover, stop certbot from renewing the names in `acme`; it may restart the old proxy.")
        }
        if settings.contains(where: { $0["acme"] == nil && $0["certificates"] != nil }) {
            lines.append(
                "Nothing renews the cluster's certificates. For Let's Encrypt, add `acme` (docs/security/acme.md). "
                    + "Otherwise, let your renewal run `gwnode certificates add` where it has reloaded the proxy.")
        }
        if settings.contains(where: { $0["certificateDirectory"] != nil }) {
            lines.append(
                "Renew the files in `certificateDirectory` on every node, or use `acme` (docs/security/acme.md).")
        }
        return lines
    }

    /// Reports how a certificate is renewed from now on, and returns the names that the gateway has to order for it.
    static func acmeNames(replacing path: String, of hosts: [String], at source: Directive) -> [String] {
        let words = path.split { $0 == "/" || $0 == "." }.map(String.init)
        guard words.contains(where: clientDirectories.contains) else { return [] }
        // Other clients may use another CA, and a wildcard needs access to DNS.
        let names = hosts.filter { host in
            path.contains("/letsencrypt/") && !host.hasPrefix("*") && host.last?.isLetter == true
                && GatewayConfiguration.isPublicName(host)
        }
        if !names.isEmpty {
            source.report(
                "`acme` takes over the renewal, which needs port 80 or 443 open to the internet; remove the copy from "
                    + "`certificates` once `gwnode status` lists its successors")
        }
        if names.isEmpty {
            source.report(
                "the copy of this certificate is not renewed; use `acme` (docs/security/acme.md), or repeat "
                    + "`gwnode certificates add` in your ACME client's deploy hook")
        } else if names.count < hosts.count {
            let others = hosts.filter { !names.contains($0) }.joined(separator: ", ")
            source.report("`acme` leaves out \(others); if the certificate covers that too, see docs/security/acme.md")
        }
        return names
    }
}
