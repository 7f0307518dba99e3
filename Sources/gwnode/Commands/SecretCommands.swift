import Admin
import Node
import Posix
import TLS

enum SecretCommands {
    static func run(
        _ command: SecretInvocation, _ client: (AdminClientOptions) throws(CommandError) -> ClusterAdminClient
    ) throws(CommandError) -> ExitCode {
        switch command {
        case .listSecrets(let access, let format, let consistency):
            let document = try client(access).send(
                expecting: SecretsDocument.self, .get("/v1/secrets", [], consistency))
            let rows = document.secrets.map { [$0.name, $0.changedAt, $0.author] }
            write(document, as: format, [["SECRET", "CHANGED", "BY"]] + rows)
        case .setSecret(let access, let name, let file):
            let client = try client(access)
            let document = SecretDocument(value: try SecretInput.read("value", from: file, isNew: true))
            _ = try client.send(.put("/v1/secrets/\(name)", MemberCommands.encoded(document)))
            Terminal.write("secret \(name) is set; refer to it as \"${secret:\(name)}\"\n")
        case .removeSecret(let access, let name):
            _ = try client(access).send(.delete("/v1/secrets/\(name)"))
            Terminal.write("secret \(name) is removed\n")
        case .listCertificates(let access, let format, let consistency):
            let document = try client(access).send(
                expecting: StoredCertificatesDocument.self, .get("/v1/certificates", [], consistency))
            let rows = document.certificates.map {
                [$0.name, $0.expiresAt, $0.author, $0.hosts.joined(separator: ", ")]
            }
            write(document, as: format, [["CERTIFICATE", "EXPIRES", "BY", "HOSTS"]] + rows)
        case .addCertificate(let access, let name, let files): try addCertificate(client(access), name, files)
        case .removeCertificate(let access, let name):
            _ = try client(access).send(.delete("/v1/certificates/\(name)"))
            Terminal.write("certificate \(name) is removed\n")
        case .showKey(let access, let format, let consistency):
            let document = try EncryptionKeyCommands.describe(client(access), consistency)
            write(document, as: format, EncryptionKeyCommands.rows(of: document))
        case .rotateKey(let access): try EncryptionKeyCommands.rotate(client(access))
        case .importKey(let file, let configPath): try EncryptionKeyCommands.importKey(file, configPath: configPath)
        }
        return .success
    }

    private static func addCertificate(
        _ client: ClusterAdminClient, _ name: String, _ files: [String]
    ) throws(CommandError) {
        var pem: [UInt8] = []
        for file in files {
            let text = try CommandLineFileIO.read(file)
            // OpenSSL would skip a block that follows a byte order mark.
            pem += Array(text.dropFirst(text.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0)) + [UInt8(ascii: "\n")]
        }
        let (bundle, certificate): (CertificateBundle, ServerCertificate)
        do throws(TLSError) {
            bundle = try CertificateBundle(pem: pem)
            certificate = try ServerCertificate(chain: bundle.chain, key: try PrivateKey.read(bundle.key), name: name)
        } catch {
            throw CommandError(.failure, "\(files.joined(separator: ", ")): \(error)")
        }
        let document = CertificateBundleDocument(pem: String(decoding: bundle.chain + bundle.key, as: UTF8.self))
        _ = try client.send(.put("/v1/certificates/\(name)", MemberCommands.encoded(document)))
        let now = Int(WallTime.now().millisecondsSince1970 / 1000)
        for warning in [certificate.warning, certificate.expiry.warning(at: now)].compactMap(\.self) {
            Terminal.writeNotice("warning: \(warning)")
        }
        let (hosts, end) = (certificate.names.joined(separator: ", "), certificate.expiry.seconds)
        let summary = "certificate \(name) is stored, for \(hosts), until \(WallTime(secondsSince1970: end).day)"
        Terminal.write(printable(summary) + "; use it in a listener's tls as certificates: [\"\(name)\"]\n")
    }

    /// Writes a document as JSON, or as a table whose first row has the headings.
    private static func write(_ document: some Codable & Sendable, as format: OutputFormat, _ rows: [[String]]) {
        switch format {
        case .json: Terminal.write(bytes: AdminResponse.json(document).body)
        case .table:
            var table = TextTable(columns: rows[0].map { _ in .left })
            table.add(rows[0].map { .init($0, .heading) })
            for row in rows.dropFirst() { table.add(row.map { .init(printable($0)) }) }
            Terminal.write(table.lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined())
        }
    }
}
