import Admin
import CLinux
import Configuration
import Glibc
import HTTP
import Model
import Node
import Posix
import Raft
import TLS

struct CertificatesAddCommand: Command {
    static let syntax = CommandSyntax(
        name: "certificates add", section: .secure,
        operands: "NAME FILE...", operandCount: 2...16, options: OptionSyntax.access + OptionSyntax.approval,
        summary: "Stores a certificate for listeners, or replaces it.",
        details: """
            The PEM files contain the certificate, then its intermediates, and anywhere its private key. To serve \
            it, write `certificates: ["NAME"]` at the top level of the gateway file, or in a listener's tls. \
            To renew it, add it again: all nodes serve the new one at once.
            """,
        examples: [("gwnode certificates add shop fullchain.pem privkey.pem", "Store a certificate as shop")])

    private let access: AdminClientOptions
    private let approval: ChangeApproval
    private let name: String
    private let files: [String]

    init(_ arguments: ParsedArguments) throws(UsageError) {
        approval = ChangeApproval(arguments)
        (access, name, files) = (try .init(arguments), try arguments.storedName(), Array(arguments.operands[1...]))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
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
        let request = AdminClientRequest.put("/v1/certificates/\(name)", json: document)
        guard try approval.send(request, as: "Replace the certificate \(name)", client) != nil else { return }
        let now = Int(WallTime.now().millisecondsSince1970 / 1000)
        for warning in [certificate.warning, certificate.expiry.warning(at: now)].compactMap(\.self) {
            Terminal.writeNotice("warning: \(warning)")
        }
        let (hosts, end) = (certificate.names.joined(separator: ", "), certificate.expiry.seconds)
        let summary = "certificate \(name) is stored, for \(hosts), until \(WallTime(secondsSince1970: end).day)"
        Terminal.write(printable(summary) + "; serve it with certificates: [\"\(name)\"] in the gateway file\n")
    }
}

struct CertificatesRestoreCommand: Command {
    static let syntax = CommandSyntax(
        name: "certificates restore", section: .secure,
        operands: "NAME", operandCount: 1...1, options: OptionSyntax.access + OptionSyntax.approval,
        summary: "Restores the certificate that was last replaced.",
        details: "The cluster keeps one earlier version. A second restore undoes the first.",
        examples: [("gwnode certificates restore shop", "Undo the last `certificates add shop`")])

    private let access: AdminClientOptions
    private let approval: ChangeApproval
    private let name: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, approval, name) = (try .init(arguments), .init(arguments), try arguments.storedName())
    }

    func run() throws(CommandError) {
        let request = AdminClientRequest.post("/v1/certificates/\(name)/restore", [])
        guard try approval.send(request, as: "Restore the certificate \(name)", access.makeClient()) != nil else {
            return
        }
        Terminal.write("certificate \(name) is restored\n")
    }
}

struct CertificatesRemoveCommand: Command {
    static let syntax = CommandSyntax(
        name: "certificates remove", section: .secure,
        operands: "NAME", operandCount: 1...1, options: OptionSyntax.access,
        summary: "Removes a stored certificate that no listener uses.")

    private let access: AdminClientOptions
    private let name: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, name) = (try .init(arguments), try arguments.storedName())
    }

    func run() throws(CommandError) {
        try access.makeClient().send(.delete("/v1/certificates/\(name)"))
        Terminal.write("certificate \(name) is removed\n")
    }
}

struct CertificatesInitCommand: Command {
    static let syntax = CommandSyntax(
        name: "certificates init", section: .secure,
        options: [
            .authorityDirectory,
            .value("--days", "N", "Validity of the CA certificate, 1 to 7300 days. Default: 3650."),
        ],
        summary: "Creates the cluster's certificate authority (CA).",
        details: """
            Writes ca.crt and ca.key. Copy ca.crt to every node. Keep ca.key secret and off the nodes: it signs \
            certificates. Existing files are never overwritten.
            """,
        examples: [("gwnode certificates init --directory secrets", "Create the CA in the directory secrets")])

    private let directory: String
    private let days: Int

    init(_ arguments: ParsedArguments) throws(UsageError) {
        directory = arguments.value("--directory") ?? "."
        days = try arguments.number("--days", in: 1...7300) ?? 3650
    }

    func run() throws(CommandError) {
        let files = CertificateFiles(named: "ca", in: directory)
        try files.refuseExisting(hint: "use another --directory")
        let (authority, key) = try CommandError.wrap { () throws(TLSError) in
            try CertificateAuthority.generate(name: "gwnode certificate authority", days: days)
        }
        try CommandError.wrap { () throws(SystemError) in try makeDirectories(directory) }
        try files.write(authority.certificate, key)
        Terminal.write(
            """
            \(files.certificate): the CA certificate; copy it to every node
            \(files.key): the CA key; keep it secret and off the nodes
            Next, with a node file that lists all peers: gwnode certificates issue \(ServiceEnvironment.nodeFile) --directory \(directory)

            """)
    }
}

struct CertificatesIssueCommand: Command {
    static let syntax = CommandSyntax(
        name: "certificates issue", section: .secure, operands: "NODEFILE", operandCount: 1...1,
        options: [
            .authorityDirectory,
            .value("--node", "N", "Issue a certificate only for the peer with this id. Default: all peers."),
            .value("--operator", "NAME", "Issue a client certificate for the admin API instead (see adminTls)."),
            .value("--days", "N", "Validity, 1 to 3650 days. Default: 825."),
            .flag("--renew", "Replace existing certificates and keys."),
        ],
        summary: "Issues certificates for the nodes or for an operator.",
        details: """
            Writes node-N.crt and node-N.key for each peer in the node file, or operator-NAME.crt and operator-NAME.key. \
            Running nodes load renewed files within a second, without a restart.
            """,
        examples: [
            ("gwnode certificates issue gw1.json5 --directory secrets", "Issue certificates for all nodes"),
            ("gwnode certificates issue gw1.json5 --node 2 --renew", "Renew the certificate of node 2"),
            (
                "gwnode certificates issue gw1.json5 --operator anna",
                "Issue a client certificate to use with --ca, --certificate and --key"
            ),
        ])

    private let directory: String
    private let nodeFile: String
    private let node: UInt64?
    private let operatorName: String?
    private let days: Int
    private let renews: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (directory, nodeFile) = (arguments.value("--directory") ?? ".", arguments.operands[0])
        node = try arguments.number("--node", in: NodeConfiguration.nodeIDRange).map(UInt64.init)
        (days, renews) = (try arguments.number("--days", in: 1...3650) ?? 825, arguments.has("--renew"))
        try arguments.refuse("--node", with: "--operator")
        operatorName = try arguments.value(
            "--operator", as: "a name of 1 to 40 letters, digits, `-`, `_` and `.`", where: Self.isOperatorName)
    }

    private static func isOperatorName(_ name: String) -> Bool {
        1...40 ~= name.utf8.count && name.utf8.first != UInt8(ascii: ".")
            && name.utf8.allSatisfy { $0.isASCIILetterOrDigit || "-_.".utf8.contains($0) }
    }

    func run() throws(CommandError) {
        let configuration = try NodeConfiguration(file: nodeFile)
        guard let operatorName else { return try issue(forPeersOf: configuration) }
        try issue(forOperator: operatorName, of: configuration.cluster)
    }

    private func issue(forPeersOf configuration: NodeConfiguration) throws(CommandError) {
        guard !configuration.peers.isEmpty else {
            throw CommandError(
                .failure,
                "this cluster issues its nodes' certificates itself; `gwnode members secure --rotate` replaces them")
        }
        let peers = configuration.peers.filter { node == nil || $0.id.number == node }
        guard !peers.isEmpty else {
            let known = configuration.peers.map { "\($0.id)" }.joined(separator: ", ")
            throw CommandError(.failure, "\(nodeFile): no peer has id \(node ?? 0); the ids are \(known)")
        }
        let authority = try loadAuthority()
        let targets = peers.map { (peer: $0, files: CertificateFiles(named: "node-\($0.id.number)", in: directory)) }
        for (_, files) in targets where !renews { try files.refuseExisting(hint: "use --renew to replace it") }
        for (peer, files) in targets {
            let name = CertificateNodeName(cluster: configuration.cluster, node: peer.id.number)
            let (certificate, key) = try CommandError.wrap { () throws(TLSError) in
                try authority.issue(for: name, hosts: Self.hosts(of: peer), days: days)
            }
            try files.write(certificate, key)
            Terminal.write("\(files.certificate), \(files.key): for \(name), \(days) days\n")
        }
        Terminal.write(
            """
            In each node file: nodeCertificate: { authority: "ca.crt", certificate: "node-N.crt", key: "node-N.key" }

            """)
    }

    private func issue(forOperator name: String, of cluster: String) throws(CommandError) {
        let authority = try loadAuthority()
        let files = CertificateFiles(named: "operator-\(name)", in: directory)
        if !renews { try files.refuseExisting(hint: "use --renew to replace it") }
        let (certificate, key) = try CommandError.wrap { () throws(TLSError) in
            try authority.issue(forOperator: name, of: cluster, days: days)
        }
        try files.write(certificate, key)
        Terminal.write(
            """
            \(files.certificate), \(files.key): for operator \(name) of cluster '\(cluster)', \(days) days
            Next: gwnode status --admin ... --ca ca.crt --certificate \(files.certificate) --key \(files.key)

            """)
    }

    /// Returns the host names and IP addresses at which the peer is reached, for its certificate's subject alternative
    /// names.
    private static func hosts(of peer: NodeConfiguration.Peer) -> [String] {
        var hosts: [String] = []
        for host in [peer.raft.host, peer.admin.host ?? peer.raft.host] where !hosts.contains(host) {
            hosts.append(host)
        }
        return hosts
    }

    private func loadAuthority() throws(CommandError) -> CertificateAuthority {
        let files = CertificateFiles(named: "ca", in: directory)
        let (certificate, key) = (try CommandLineFileIO.read(files.certificate), try CommandLineFileIO.read(files.key))
        do throws(TLSError) {
            return try CertificateAuthority(Certificate.readAll(certificate)[0], PrivateKey.read(key))
        } catch { throw CommandError(.failure, "\(files.certificate), \(files.key): \(error)") }
    }
}

extension OptionSyntax {
    fileprivate static let authorityDirectory = OptionSyntax.value(
        "--directory", "DIR", "Directory for ca.crt and ca.key. Default: the current directory.")
}

private struct CertificateFiles {
    let certificate: String
    let key: String

    init(named name: String, in directory: String) {
        (certificate, key) = ("\(directory)/\(name).crt", "\(directory)/\(name).key")
    }

    func refuseExisting(hint: String) throws(CommandError) {
        // Use lstat so that a dangling symbolic link counts as an existing file and is not written through. Another
        // user may have planted it.
        var status = stat()
        for path in [certificate, key] where lstat(path, &status) == 0 {
            throw CommandError(.failure, "\(path) exists; nothing was changed; \(hint)")
        }
    }

    func write(_ certificate: Certificate, _ key: PrivateKey) throws(CommandError) {
        try CommandLineFileIO.write(key.pem, to: self.key)
        try CommandLineFileIO.write(certificate.pem, to: self.certificate, mode: 0o644)
    }
}
