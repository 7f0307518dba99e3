import Admin
import Node
import Posix
import TLS

struct CertificatesListCommand: Command {
    static let syntax = CommandSyntax(
        name: "certificates list", section: .secure, options: OptionSyntax.access + [.format, .stale],
        summary: "Lists all certificates, and which one each host gets.",
        details: "Files and hosts are those of the node that responds.")

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let document = try options.get(StoredCertificatesDocument.self, at: "/v1/certificates")
        let sections: [String] = [Self.certificates(document), Self.hosts(document), Self.failures(document)]
        options.format.write(document, or: sections.filter { !$0.isEmpty }.joined(separator: "\n"))
    }

    private static func certificates(_ document: StoredCertificatesDocument) -> String {
        var rows: [[String]] = document.certificates.map { stored in
            [stored.name, stored.expiresAt, stored.author, stored.hosts.joined(separator: ", ")]
        }
        for managed in document.acme {
            rows.append([
                managed.name, managed.expiresAt ?? "not issued yet", "ACME", managed.hosts.joined(separator: ", "),
            ])
        }
        var servedHosts: [String: Set<String>] = [:]
        for host in document.hosts where host.covered {
            for certificate in host.certificates { servedHosts[certificate.name, default: []].insert(host.host) }
        }
        for file in document.files {
            rows.append([
                file.path, file.expiresAt, "file", servedHosts[file.path]?.sorted().joined(separator: ", ") ?? "-",
            ])
        }
        return TextTable(["CERTIFICATE", "EXPIRES", "BY", "HOSTS"], rows).text
    }

    private static func hosts(_ document: StoredCertificatesDocument) -> String {
        let rows: [[String]] = document.hosts.map { host in
            let labels: [String] = host.certificates.map {
                CertificateSelection.Entry.label($0.name, source: $0.source)
            }
            let names: String = labels.joined(separator: " or ")
            let fallback: String = labels.isEmpty ? "none" : "none; gets the default, \(names)"
            return [host.host, host.listener, host.covered ? names : fallback]
        }
        return rows.isEmpty ? "" : TextTable(["HOST", "LISTENER", "CERTIFICATE"], rows).text
    }

    private static func failures(_ document: StoredCertificatesDocument) -> String {
        document.acme.compactMap(\.failure).map { $0 + "\n" }.joined()
    }
}

extension StoredCertificatesDocument.Managed {
    var failure: String? {
        guard let problem else { return nil }
        return printable("no new certificate for \(name): \(problem)" + (help.map { "; \($0)" } ?? ""))
    }
}
