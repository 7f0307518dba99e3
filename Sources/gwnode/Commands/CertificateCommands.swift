import CLinux
import Configuration
import Glibc
import HTTP
import Model
import Node
import Posix
import Raft
import TLS

enum CertificateCommands {
    static func makeAuthority(in directory: String, days: Int) throws(CommandError) -> ExitCode {
        let files = CertificateAuthorityPaths(directory: directory)
        try refuseExisting([files.certificate, files.key], hint: "use another --directory")
        let (authority, key) = try mappingErrors { () throws(TLSError) in
            try CertificateAuthority.generate(name: "gwnode certificate authority", days: days)
        }
        do throws(SystemError) { try makeDirectories(directory) } catch {
            throw CommandError(.failure, "\(error); \(error.hint)")
        }
        try CommandLineFileIO.write(key.pem, to: files.key)
        try CommandLineFileIO.write(authority.certificate.pem, to: files.certificate, mode: 0o644)
        Terminal.write(
            """
            \(files.certificate): the CA certificate; copy it to every node
            \(files.key): the CA key; keep it secret and off the nodes
            Next: gwnode certificates issue NODEFILE --directory \(directory)

            """)
        return .success
    }

    static func issue(
        in directory: String, nodeFile: String, only node: UInt64?, days: Int, renew: Bool
    ) throws(CommandError) -> ExitCode {
        let configuration = try read(nodeFile)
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
        let authority = try loadAuthority(CertificateAuthorityPaths(directory: directory))
        let targets = peers.map {
            (peer: $0, files: IssuedCertificatePaths(directory: directory, name: "node-\($0.id.number)"))
        }
        if !renew {
            try refuseExisting(
                targets.flatMap { [$0.files.certificate, $0.files.key] }, hint: "use --renew to replace it")
        }
        for (peer, files) in targets {
            let name = CertificateNodeName(cluster: configuration.cluster, node: peer.id.number)
            let (certificate, key) = try mappingErrors { () throws(TLSError) in
                try authority.issue(for: name, hosts: Self.hosts(of: peer), days: days)
            }
            try write(certificate, key, to: files)
            Terminal.write("\(files.certificate), \(files.key): for \(name), \(days) days\n")
        }
        Terminal.write(
            """
            In each node file: nodeCertificate: { authority: "ca.crt", certificate: "node-N.crt", key: "node-N.key" }

            """)
        return .success
    }

    static func issue(
        in directory: String, nodeFile: String, forOperator name: String, days: Int, renew: Bool
    ) throws(CommandError) -> ExitCode {
        let cluster = try read(nodeFile).cluster
        let authority = try loadAuthority(CertificateAuthorityPaths(directory: directory))
        let files = IssuedCertificatePaths(directory: directory, name: "operator-\(name)")
        if !renew { try refuseExisting([files.certificate, files.key], hint: "use --renew to replace it") }
        let (certificate, key) = try mappingErrors { () throws(TLSError) in
            try authority.issue(forOperator: name, of: cluster, days: days)
        }
        try write(certificate, key, to: files)
        Terminal.write(
            """
            \(files.certificate), \(files.key): for operator \(name) of cluster '\(cluster)', \(days) days
            Next: gwnode status --admin ... --ca ca.crt --certificate \(files.certificate) --key \(files.key)

            """)
        return .success
    }

    private static func write(
        _ certificate: Certificate, _ key: PrivateKey, to files: IssuedCertificatePaths
    ) throws(CommandError) {
        try CommandLineFileIO.write(key.pem, to: files.key)
        try CommandLineFileIO.write(certificate.pem, to: files.certificate, mode: 0o644)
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

    private static func read(_ nodeFile: String) throws(CommandError) -> NodeConfiguration {
        let bytes = try CommandLineFileIO.readConfiguration(nodeFile, as: .node)
        do throws(ConfigurationProblems) { return try NodeConfiguration.read(bytes, file: nodeFile) } catch {
            throw CommandError(.failure, lines: error.problems.map(\.description))
        }
    }

    private static func loadAuthority(_ files: CertificateAuthorityPaths) throws(CommandError) -> CertificateAuthority {
        let certificate = try CommandLineFileIO.read(files.certificate)
        let key = try CommandLineFileIO.read(files.key)
        return try mappingErrors { () throws(TLSError) in
            do throws(TLSError) {
                return try CertificateAuthority(Certificate.readAll(certificate)[0], PrivateKey.read(key))
            } catch { throw TLSError("\(files.certificate), \(files.key): \(error)") }
        }
    }

    private static func refuseExisting(_ paths: [String], hint: String) throws(CommandError) {
        // Use lstat so that a dangling symbolic link counts as an existing file and is not written through. Another
        // user may have planted it.
        var status = stat()
        for path in paths where lstat(path, &status) == 0 {
            throw CommandError(.failure, "\(path) exists; nothing was changed; \(hint)")
        }
    }

    private static func mappingErrors<Value>(
        _ body: () throws(TLSError) -> Value
    ) throws(CommandError) -> Value {
        do throws(TLSError) { return try body() } catch { throw CommandError(.failure, "\(error)") }
    }
}

private struct CertificateAuthorityPaths {
    let directory: String
    var certificate: String { directory + "/ca.crt" }
    var key: String { directory + "/ca.key" }
}

private struct IssuedCertificatePaths {
    let directory: String
    let name: String
    var certificate: String { "\(directory)/\(name).crt" }
    var key: String { "\(directory)/\(name).key" }
}
