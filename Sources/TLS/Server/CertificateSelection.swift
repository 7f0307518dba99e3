/// The certificates that a listener presents to the clients of one server name.
public struct CertificateSelection: Sendable {
    public enum Source: String, Sendable { case acme, stored, file }

    public struct Entry: Sendable, CustomStringConvertible {
        public let source: Source
        /// The name that was ordered, the name in the cluster, or the path.
        public let name: String

        public var description: String { Self.label(name, source: source.rawValue) }

        public static func label(_ name: String, source: String) -> String {
            "\(name) (\(source == Source.acme.rawValue ? "ACME" : source))"
        }
    }

    /// One certificate for each key type. If there is none, the handshake is refused.
    public let entries: [Entry]
    /// False if the clients get the listener's default, or nothing.
    public let coversName: Bool
}

extension CertificateSelection.Entry {
    init(listed certificate: ServerCertificate) {
        if let files = certificate.files {
            self.init(source: .file, name: files.certificate)
        } else {
            self.init(
                source: .stored, name: String(certificate.expiry.file.dropFirst(ServerCertificate.storedPrefix.count)))
        }
    }
}
