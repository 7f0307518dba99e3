/// The TLS keywords that `bind` and `server` lines share.
enum TLSOptions {
    private static let cipherSettings: [String] = "ciphers ciphersuites curves sigalgs client-sigalgs npn ktls".words
    static let valued: [String] = cipherSettings + "ssl-min-ver ssl-max-ver crt ca-file crl-file verify alpn".words
    static let needless: [String] = cipherSettings + "no-sslv3 no-tlsv10 no-tlsv11 allow-0rtt tls-tickets".words

    /// Takes the keywords about versions, and returns the value of `minimumVersion`.
    static func minimumVersion(_ options: inout Keywords, usesTLS: Bool, at line: Directive) -> Setting? {
        let minimum = options.take("ssl-min-ver") ?? ""
        let maximum = options.take("ssl-max-ver") ?? ""
        let flags = "force-sslv3 force-tlsv10 force-tlsv11 force-tlsv12 force-tlsv13 no-tlsv12 no-tlsv13".words
            .filter { options.has($0) }
        func asksFor(_ words: String) -> Bool { (flags + [minimum]).contains { $0.isOne(of: words) } }

        guard usesTLS else { return nil }
        let oldVersions = "SSLv3 TLSv1.0 TLSv1.1"
        if maximum.isOne(of: oldVersions) || asksFor("force-sslv3 force-tlsv10 force-tlsv11") {
            line.fail("it allows only versions before TLS 1.2, which the gateway does not speak")
        } else if asksFor(oldVersions) {
            line.report("peers that have only TLS 1.0 or 1.1 can no longer connect")
        } else if maximum == "TLSv1.2" || asksFor("force-tlsv12 no-tlsv13") {
            line.report("the gateway also offers TLS 1.3")
        }
        return asksFor("TLSv1.3 force-tlsv13 no-tlsv12") ? "1.3" : nil
    }
}
