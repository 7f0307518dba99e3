import Glibc
import Posix

/// The certificate with which a node authenticates to its peers. The files are reloaded when they change, so renewal
/// needs no restart. If the new files are unusable, the previous certificate stays in use.
package final class NodeCertificate {
    package let name: CertificateNodeName
    private let files: NodeCertificateFiles
    private var fingerprints: [FileFingerprint]
    private var current: ClusterTLSContext
    private var refreshesAt: Instant
    private var remindsAt: Instant
    /// The time at which the certificate expires, in seconds since the Unix epoch.
    package private(set) var expirySeconds: Int

    private static let refreshPause = Nanoseconds.seconds(1)
    private static let daySeconds = 86_400

    /// Loads the files and checks that the certificate was issued for the node `name`.
    package init(_ files: NodeCertificateFiles, name: CertificateNodeName, at now: Instant) throws(TLSError) {
        self.name = name
        self.files = files
        fingerprints = Self.fingerprints(of: files)
        (current, expirySeconds) = try Self.load(files, name)
        refreshesAt = now + Self.refreshPause
        remindsAt = now
    }

    /// Logs a warning, at most once a day, if the certificate has expired or expires soon.
    package func remind(at now: Instant) {
        guard now >= remindsAt else { return }
        remindsAt = now + .seconds(UInt64(Self.daySeconds))
        if let warning = warning(atSeconds: time(nil)) { Log.warning("tls: \(warning)") }
    }

    /// Returns the TLS context for new connections, after reloading the files if they changed. Checks the files at most
    /// once a second.
    package func context(at now: Instant) -> ClusterTLSContext {
        guard now >= refreshesAt else { return current }
        refreshesAt = now + Self.refreshPause
        let found = Self.fingerprints(of: files)
        guard found != fingerprints else { return current }
        fingerprints = found
        do throws(TLSError) {
            (current, expirySeconds) = try Self.load(files, name)
            Log.info(
                "tls: loaded a new certificate: \(files.certificate)",
                [.event("certificates-loaded"), .path(files.certificate)])
        } catch {
            Log.error("tls: cannot use the new certificate, keeping the previous one: \(error)")
        }
        return current
    }

    package func warning(atSeconds now: Int) -> String? {
        let days = (expirySeconds - now) / Self.daySeconds
        if expirySeconds <= now { return "\(files.certificate) has expired, and the other nodes refuse it; renew it" }
        return days < 30 ? "\(files.certificate) expires in \(days) days; renew it" : nil
    }

    private static func load(
        _ files: NodeCertificateFiles, _ name: CertificateNodeName
    ) throws(TLSError) -> (ClusterTLSContext, expirySeconds: Int) {
        let authorities = try PEMFile.certificates(files.authority)
        let chain = try PEMFile.certificates(files.certificate)
        let key = try PEMFile.key(files.key)
        let own = chain[0]
        guard own.uris.contains(name.uri) else {
            let found = own.uris.isEmpty ? "no node" : own.uris.joined(separator: ", ")
            throw TLSError("\(files.certificate): it is for \(found); this is \(name), which needs \(name.uri)")
        }
        do throws(TLSError) {
            return (try ClusterTLSContext(chain: chain, key: key, authorities: authorities), own.expirySeconds)
        } catch { throw TLSError("\(files.certificate), \(files.key): \(error)") }
    }

    private static func fingerprints(of files: NodeCertificateFiles) -> [FileFingerprint] {
        [files.authority, files.certificate, files.key].map(FileFingerprint.init)
    }
}
