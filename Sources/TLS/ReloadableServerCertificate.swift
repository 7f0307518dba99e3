import Posix
import Synchronization

/// The certificate of a server that does not ask its clients for one. If its files change and are unusable, the
/// previous certificate stays in use.
public final class ReloadableServerCertificate: Sendable {
    private struct State {
        var fingerprints: [FileFingerprint]
        var loaded: (context: ClusterTLSContext, expiry: WallTime)
        var error: TLSError?
    }

    public let files: TLSServerSettings.CertificateFiles
    private let state: Lock<State>

    public init(_ files: TLSServerSettings.CertificateFiles) throws(TLSError) {
        self.files = files
        state = Lock(State(fingerprints: Self.fingerprints(of: files), loaded: try Self.load(files)))
    }

    public var context: ClusterTLSContext { state.withLock { $0.loaded.context } }
    public var expiry: WallTime { state.withLock { $0.loaded.expiry } }

    /// Loads the files if they have changed. Returns the reason why their present content is not in use, if any.
    public func reload() -> TLSError? {
        let found = Self.fingerprints(of: files)
        var next = state.withLock { $0 }
        guard found != next.fingerprints else { return next.error }
        next.fingerprints = found
        do throws(TLSError) { (next.loaded, next.error) = (try Self.load(files), nil) } catch { next.error = error }
        state.withLock { [next] in $0 = next }
        return next.error
    }

    private static func load(
        _ files: TLSServerSettings.CertificateFiles
    ) throws(TLSError) -> (context: ClusterTLSContext, expiry: WallTime) {
        let credentials = try CertifiedKey(files)
        let expiry = WallTime(secondsSince1970: credentials.chain[0].notAfterSeconds)
        do throws(TLSError) { return (try ClusterTLSContext(serving: credentials), expiry) } catch {
            throw TLSError("\(files.certificate), \(files.key): \(error)")
        }
    }

    private static func fingerprints(of files: TLSServerSettings.CertificateFiles) -> [FileFingerprint] {
        [files.certificate, files.key].map(FileFingerprint.init)
    }
}
