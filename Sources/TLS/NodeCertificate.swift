import Glibc
import Posix

/// The certificate with which a node authenticates to its peers. The files are reloaded when they change, so renewal
/// needs no restart. If the new files are unusable, the previous certificate stays in use.
public final class NodeCertificate {
    public let name: CertificateNodeName
    private let files: NodeCertificateFiles
    private var fingerprints: [FileFingerprint]
    private var current: ClusterTLSContext
    private var nextReloadAt: Instant
    private var nextWarningAt: Instant
    /// The time at which the certificate expires, in seconds since the Unix epoch.
    public private(set) var expirySeconds: Int

    private static let reloadInterval = Nanoseconds.seconds(1)
    private static let secondsPerDay = 86_400

    /// Loads the files and checks that the certificate was issued for the node `name`.
    public init(_ files: NodeCertificateFiles, name: CertificateNodeName, at now: Instant) throws(TLSError) {
        self.name = name
        self.files = files
        fingerprints = Self.fingerprints(of: files)
        (current, expirySeconds) = try Self.load(files, name)
        nextReloadAt = now + Self.reloadInterval
        nextWarningAt = now
    }

    /// Logs a warning, at most once a day, if the certificate has expired or expires soon.
    public func logExpiryWarning(at now: Instant) {
        guard now >= nextWarningAt else { return }
        nextWarningAt = now + .seconds(UInt64(Self.secondsPerDay))
        if let warning = warning(atSeconds: time(nil)) { Log.warning("tls: \(warning)") }
    }

    /// Returns the TLS context for new connections, after reloading the files if they changed. Checks the files at most
    /// once a second.
    public func refreshedContext(at now: Instant) -> ClusterTLSContext {
        guard now >= nextReloadAt else { return current }
        nextReloadAt = now + Self.reloadInterval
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

    public func warning(atSeconds now: Int) -> String? {
        let days = (expirySeconds - now) / Self.secondsPerDay
        if expirySeconds <= now { return "\(files.certificate) has expired, and the other nodes refuse it; renew it" }
        return days < 30 ? "\(files.certificate) expires in \(days) days; renew it" : nil
    }

    private static func load(
        _ files: NodeCertificateFiles, _ name: CertificateNodeName
    ) throws(TLSError) -> (ClusterTLSContext, expirySeconds: Int) {
        let authorities = try PEMFile.certificates(files.authority)
        let chain = try PEMFile.certificates(files.certificate)
        let key = try PEMFile.key(files.key)
        let leaf = chain[0]
        guard leaf.uris.contains(name.uri) else {
            let found = leaf.uris.isEmpty ? "no node" : leaf.uris.joined(separator: ", ")
            throw TLSError("\(files.certificate): it is for \(found); this is \(name), which needs \(name.uri)")
        }
        do throws(TLSError) {
            return (try ClusterTLSContext(chain: chain, key: key, authorities: authorities), leaf.notAfterSeconds)
        } catch { throw TLSError("\(files.certificate), \(files.key): \(error)") }
    }

    private static func fingerprints(of files: NodeCertificateFiles) -> [FileFingerprint] {
        [files.authority, files.certificate, files.key].map(FileFingerprint.init)
    }
}
