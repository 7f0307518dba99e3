import Glibc

/// Points OpenSSL at the system's CA certificates. OpenSSL's default path is fixed at build time, and the release
/// archive ships Debian's build, so other distributions need an explicit path.
enum SystemTrustStore {
    private static let debianDirectory = "/usr/lib/ssl"
    /// The locations of the CA bundle on Red Hat, Fedora, SUSE and Alpine systems.
    private static let bundlePaths = [
        "/etc/pki/tls/certs/ca-bundle.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/ssl/ca-bundle.pem", "/etc/ssl/certs/ca-certificates.crt",
    ]

    /// Points SSL_CERT_FILE at this distribution's CA bundle, unless Debian's directory exists or the operator has chosen
    /// a trust store. Must be called before any other thread starts, because it changes the environment.
    static func configure() {
        guard access(debianDirectory, F_OK) != 0, getenv("SSL_CERT_DIR") == nil,
            let file = bundlePaths.first(where: { access($0, R_OK) == 0 })
        else { return }
        setenv("SSL_CERT_FILE", file, 0)
    }
}
