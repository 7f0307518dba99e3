import CLinux
import Glibc
import Model
import Posix
import Raft
import State
import TLS

/// The files with which a node authenticates itself and its peers in a cluster that manages its own certificates. They
/// are in the data directory, because the service cannot write anywhere else.
package struct NodeTrustFiles {
    /// The content of the file `peers`.
    package struct Settings: Equatable {
        /// False while a node that was set up by hand still presents the certificate from its node file.
        package var usesIssuedCertificate = true
        package var policy: PeerPolicy
    }

    /// The number under which the key of a node is kept while it joins. Rotations count from 1.
    package static let joinKeyNumber: UInt64 = 0

    static let directoryName = "tls"

    private static let title = "gwnode trusted peers 1"
    private static let newClusterName: String = "new-cluster"
    private static let maxBytes = 64 << 10

    package let directory: String

    package init(dataDirectory: String) { directory = "\(dataDirectory)/\(Self.directoryName)" }

    /// The certificate and its key share a file, so that both are replaced at once.
    package var issued: NodeCertificateFiles {
        NodeCertificateFiles(
            authority: "\(directory)/ca.crt", certificate: "\(directory)/node.pem", key: "\(directory)/node.pem")
    }

    /// The node would refuse its own key at the next start, and one `chmod -R` can hit all nodes.
    package func restrictKeyPermissions() {
        guard let mode = (try? fileStatus(issued.key))?.st_mode, mode & 0o007 != 0 else { return }
        let isRestricted = try? FileDeadline.run(on: issued.key, blocking: .file) { [path = issued.key] in
            var status = stat()
            return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG && chmod(path, 0o600) == 0
        }
        guard isRestricted == true else { return }
        Log.warning(
            "tls: every user of this machine could read \(issued.key); its mode is 600 again", [.path(issued.key)])
    }

    func certificate(for settings: Settings, of node: NodeConfiguration) -> NodeCertificateFiles {
        guard !settings.usesIssuedCertificate, var own = node.certificate else { return issued }
        own.authority = issued.authority
        return own
    }

    /// Returns the key that waits for a certificate, and creates it if necessary. It is on disk before anyone learns of
    /// it, so an interrupted join or rotation continues with the same key.
    package func pendingKey(_ number: UInt64) throws(TLSError) -> PrivateKey {
        if try exists(Self.keyName(number)) {
            return try PEMFile.key("\(directory)/\(Self.keyName(number))")
        }
        let key = try PrivateKey.generate()
        try write(key.pem, to: Self.keyName(number))
        return key
    }

    func removePendingKey(_ number: UInt64) { try? removeFile("\(directory)/\(Self.keyName(number))") }

    /// Puts a certificate for the pending key with this number into use.
    func install(_ certificate: [UInt8], forKey number: UInt64) throws(TLSError) {
        if (try? readFile(issued.certificate, limit: Self.maxBytes))?.starts(with: certificate) == true { return }
        let key = try PEMFile.key("\(directory)/\(Self.keyName(number))")
        guard try Certificate.readAll(certificate)[0].publicKey == key.publicKey else {
            throw TLSError("\(directory)/\(Self.keyName(number)) is not the key that the cluster has certified")
        }
        try install(certificate, key)
    }

    func install(_ certificate: [UInt8], _ key: PrivateKey) throws(TLSError) {
        try write(certificate + key.pem, to: "node.pem")
    }

    func save(authorities: [UInt8]) throws(TLSError) { try write(authorities, to: "ca.crt") }

    func save(_ settings: Settings) throws(TLSError) {
        var lines: [ChecksummedTextFile.Line] = [
            .init(key: "certificate", value: settings.usesIssuedCertificate ? "issued" : "node-file"),
            .init(key: "plaintext", value: settings.policy.plaintext.rawValue),
            .init(key: "keys", value: settings.policy.keys == nil ? "any" : "listed"),
        ]
        for (node, keys) in (settings.policy.keys ?? [:]).sorted(by: { $0.key < $1.key }) {
            lines += keys.map { .init(key: "\(node)", value: "\($0)") }
        }
        try write(ChecksummedTextFile(title: Self.title, lines: lines).encoded(), to: "peers")
    }

    /// Notes that this node founds or restores a cluster that has to secure itself. The note outlasts a restart, because
    /// the other founders may start much later.
    func markAsNewCluster(for node: NodeConfiguration) throws(TLSError) {
        if node.needsClusterAuthority, !node.join { try write([], to: Self.newClusterName) }
    }

    var isMarkedAsNewCluster: Bool { (try? exists(Self.newClusterName)) == true }

    func unmarkAsNewCluster() { try? removeFile("\(directory)/\(Self.newClusterName)") }

    /// Returns nil if the cluster has never given this node a certificate.
    package func loadSettings() throws(TLSError) -> Settings? {
        let path = "\(directory)/peers"
        guard try exists("peers") else { return nil }
        do {
            let text = try ChecksummedTextFile.decode(readFile(path, limit: Self.maxBytes), title: Self.title)
            var keys: [NodeID: [PublicKeyHash]] = [:]
            for line in text.lines {
                guard let id = UInt64(line.key), id > 0, let key = PublicKeyHash(line.value) else { continue }
                keys[NodeID(id), default: []].append(key)
            }
            return Settings(
                usesIssuedCertificate: try text.value("certificate") != "node-file",
                policy: PeerPolicy(
                    plaintext: PeerPolicy.Plaintext(rawValue: try text.value("plaintext")) ?? .refused,
                    keys: try text.value("keys") == "any" ? nil : keys))
        } catch let error as SystemError where error.isUnresponsive {
            throw TLSError(error)
        } catch {
            throw TLSError("cannot use \(path): \(error); replace this node with `gwnode join --replace`")
        }
    }

    private static func keyName(_ number: UInt64) -> String { "pending-\(number).key" }

    private func exists(_ name: String) throws(TLSError) -> Bool {
        try TLSError.wrap { () throws(SystemError) in try fileStatus("\(directory)/\(name)") != nil }
    }

    private func write(_ bytes: [UInt8], to name: String) throws(TLSError) {
        if (try? readFile("\(directory)/\(name)", limit: Self.maxBytes)) == bytes { return }
        do throws(SystemError) {
            try FileDeadline.run(on: "\(directory)/\(name)", blocking: .file) { [directory] () throws(SystemError) in
                let disk = PosixFileSystem()
                try disk.createDirectory(directory)
                try replaceFile("\(directory)/\(name)", with: bytes)
                try disk.syncDirectory(directory)
            }
        } catch { throw TLSError(error) }
    }
}

extension RaftNodeOptions {
    /// Prefers what the cluster has issued to `nodeCertificate` in the node file.
    mutating func secure(as node: NodeConfiguration) throws(StartupError) {
        let files = NodeTrustFiles(dataDirectory: node.dataDirectory)
        files.restrictKeyPermissions()
        let saved: NodeTrustFiles.Settings?
        do throws(TLSError) {
            if !OfflineDataDirectory.hasNodeData(node.dataDirectory) { try files.markAsNewCluster(for: node) }
            saved = try files.loadSettings()
        } catch { throw StartupError("\(error)") }
        certificate = saved.map { files.certificate(for: $0, of: node) } ?? node.certificate
        policy = saved?.policy ?? PeerPolicy()
    }
}
