import Admin
import Node
import Posix

struct CertificatesRenewCommand: Command {
    private typealias Managed = StoredCertificatesDocument.Managed

    static let syntax = CommandSyntax(
        name: "certificates renew", section: .secure, operands: "NAME", operandCount: 1...1,
        options: OptionSyntax.access, summary: "Orders an ACME certificate again, with a new key.",
        details: """
            The present certificate serves until the new one arrives, and is not revoked. After a failed order, this \
            command ends the wait for the next attempt. Orders for one name are at least a minute apart.

            The command waits up to \(timeoutMinutes) minutes for the outcome. The cluster carries on if you interrupt it.
            """,
        examples: [("gwnode certificates renew shop.example.org", "Replace a certificate and its key")])

    private static let timeoutMinutes: UInt64 = 5

    private let access: AdminClientOptions
    private let name: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, name) = (try .init(arguments), arguments.operands[0].lowercased())
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let before: Managed = try certificate(client)
        try client.send(.post("/v1/acme/certificates/\(before.name)/renew", []))
        Terminal.writeNotice("ordering a certificate for \(before.name); this can take a minute or two")
        var latest: Managed = before
        let hasEnded: Bool = sleep(until: .now() + .seconds(Self.timeoutMinutes * 60), checkingEvery: .seconds(1)) {
            // The order survives an election, during which reads fail.
            latest = (try? certificate(client)) ?? latest
            return latest.issuedAt != before.issuedAt || latest.failedAt != before.failedAt
        }
        guard hasEnded else {
            throw CommandError(
                .failure, "no new certificate for \(before.name) yet; the cluster keeps trying, see `gwnode status`")
        }
        if let failure = latest.failure {
            let kept: String =
                latest.expiresAt.map { ", and the present certificate expires on \($0.prefix(10))" } ?? ""
            throw CommandError(.failure, lines: [failure, "the cluster keeps trying\(kept)"])
        }
        Terminal.write(
            "certificate \(latest.name) is renewed with a new key, until \((latest.expiresAt ?? "").prefix(10))\n")
    }

    private func certificate(_ client: ClusterAdminClient) throws(CommandError) -> Managed {
        let document = try client.send(expecting: StoredCertificatesDocument.self, .get("/v1/certificates"))
        if let managed = document.acme.first(where: { $0.hosts.contains(name) }) { return managed }
        let isStored: Bool = document.certificates.contains { $0.name.lowercased() == name }
        let hint: String = isStored ? "replace it with `gwnode certificates add`" : "see `gwnode certificates list`"
        throw CommandError(.failure, "\(printable(name)) is not a certificate from ACME; \(hint)")
    }
}
