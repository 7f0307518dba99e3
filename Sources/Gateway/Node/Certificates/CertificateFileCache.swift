import Posix
import TLS

/// Caches values loaded from certificate and key files, and reloads them when the files change. If changed files are
/// unusable, the last good value stays in use.
///
/// A source is a setting that names files, and has its own entry. One source never falls back to the value of another,
/// so a stricter configuration with unusable files does not leave a laxer one in effect.
package struct CertificateFileCache<Source: Hashable, Value> {
    package struct Entry {
        /// The fingerprints of the certificate and key files at the last load, whether or not it succeeded. A different
        /// fingerprint triggers a reload.
        fileprivate var fingerprints: [FileFingerprint]
        /// The value from the last successful load of the certificate and key files, or nil if no load has succeeded
        /// yet.
        package fileprivate(set) var value: Value?
        /// The error from the last load of the certificate and key files, or nil if they are usable.
        package fileprivate(set) var problem: TLSError?
    }

    private static var refreshInterval: Nanoseconds { .seconds(1) }

    package private(set) var entries: [Source: Entry] = [:]
    private var nextRefresh = Instant.zero
    private let paths: (Source) -> [String]
    private let read: (Source) throws(TLSError) -> Value

    /// Creates an empty cache of certificate and key files. A source is a setting that names such files.
    ///
    /// - Parameters:
    ///   - paths: Returns the paths of the files that a source names.
    ///   - read: Loads and validates the files of a source.
    package init(paths: @escaping (Source) -> [String], read: @escaping (Source) throws(TLSError) -> Value) {
        self.paths = paths
        self.read = read
    }

    /// Sets which certificate and key files are cached: loads those of new `sources`, and evicts the entries of all
    /// sources that are not listed.
    package mutating func setSources(_ sources: Set<Source>) {
        entries = entries.filter { sources.contains($0.key) }
        for source in sources where entries[source] == nil { load(source) }
    }

    /// Reloads the certificate and key files that have changed, checking at most once per second. Returns whether any
    /// had changed.
    mutating func refresh() -> Bool {
        guard Instant.now() >= nextRefresh else { return false }
        nextRefresh = .now() + Self.refreshInterval
        let changed = entries.filter { $0.value.fingerprints != fingerprints(of: $0.key) }
        for source in changed.keys { load(source) }
        return !changed.isEmpty
    }

    /// Reloads all cached certificate and key files, whether or not they have changed.
    package mutating func reload() {
        for source in entries.keys { load(source) }
    }

    private mutating func load(_ source: Source) {
        var entry = Entry(fingerprints: fingerprints(of: source), value: entries[source]?.value)
        do throws(TLSError) { entry.value = try read(source) } catch { entry.problem = error }
        entries[source] = entry
    }

    private func fingerprints(of source: Source) -> [FileFingerprint] { paths(source).map(FileFingerprint.init) }
}
