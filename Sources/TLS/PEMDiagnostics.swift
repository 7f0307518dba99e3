/// Diagnoses why a file is not the expected PEM certificate or key, and suggests how to convert it.
enum PEMDiagnostics {
    enum ExpectedContent {
        case certificate, key

        var name: String {
            switch self {
            case .certificate: "certificate"
            case .key: "private key"
            }
        }

        fileprivate var opensslCommand: String {
            switch self {
            case .certificate: "x509"
            case .key: "pkey"
            }
        }
    }

    /// Returns an error that explains what the file contains instead, or nil if no common mistake is recognized.
    static func diagnose(in text: [UInt8], expected: ExpectedContent) -> TLSError? {
        findProblem(in: text, expected: expected).map { TLSError("not a PEM \(expected.name): \($0)") }
    }

    private static func findProblem(in text: [UInt8], expected: ExpectedContent) -> String? {
        if text.isEmpty { return "the file is empty" }
        if text.starts(with: [0xff, 0xfe]) || text.starts(with: [0xfe, 0xff]) || text.prefix(2).contains(0) {
            return "the file is encoded in UTF-16; convert it with `iconv -f UTF-16 -t UTF-8 OLD > NEW`"
        }
        // The file starts with a binary ASN.1 SEQUENCE, which no text file does.
        if text.first == 0x30, text.prefix(8).contains(where: { $0 < 9 }) {
            // A PKCS #12 file has a long-form length, followed by the version number 3.
            return text.dropFirst(4).starts(with: [2, 1, 3])
                ? "the file is PKCS #12; convert it with `openssl pkcs12 -in OLD -nodes -out NEW`"
                : "the file is DER; convert it with `openssl \(expected.opensslCommand) -inform DER -in OLD -out NEW`"
        }
        let labels = labels(in: text)
        if labels.isEmpty { return "no line begins with -----BEGIN" }
        func has(_ label: String) -> Bool { labels.contains { $0.hasSuffix(label) } }
        switch expected {
        case .key:
            if has("ENCRYPTED PRIVATE KEY") || String(decoding: text, as: UTF8.self).contains("4,ENCRYPTED") {
                return "the key has a passphrase; remove it with `openssl pkey -in OLD -out NEW`"
            }
            if has("OPENSSH PRIVATE KEY") {
                return "the key is in OpenSSH format; convert it with `ssh-keygen -p -m PEM -f FILE`"
            }
            if has("PRIVATE KEY") { return nil }
            if has("PUBLIC KEY") { return "it is a public key" }
            return has("CERTIFICATE") ? "it is a certificate" : nil
        case .certificate:
            if has("CERTIFICATE") { return nil }
            if has("CERTIFICATE REQUEST") { return "it is a certificate request" }
            if has("PKCS7") { return "it is PKCS #7; convert it with `openssl pkcs7 -print_certs -in OLD -out NEW`" }
            return has("PRIVATE KEY") ? "it is a private key" : nil
        }
    }

    /// Returns the label of each `-----BEGIN` line, such as `CERTIFICATE`.
    private static func labels(in text: [UInt8]) -> [String] {
        let begin = "-----BEGIN "
        return text.split { $0 == 0x0a || $0 == 0x0d }.compactMap { line in
            guard line.starts(with: begin.utf8) else { return nil }
            let label = line.dropFirst(begin.utf8.count).prefix { $0 != 0x2d }
            return String(decoding: label, as: UTF8.self)
        }
    }
}
