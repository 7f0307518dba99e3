import Posix
import TLS

/// What was made of files with certificates and keys, for as long as the files stay as they are. Files that have changed and
/// can not be used leave in force what was made of the former ones.
///
/// A source names its files. What was made of one never stands for another, so that a stricter configuration whose files can
/// not be used does not leave the laxer one in force.
struct CertificateFiles<Source: Hashable, Made> {
    struct Entry {
        /// Of the files when they were read last, good or not.
        fileprivate var fingerprints: [FileFingerprint]
        /// Nil while there were no files that could be used.
        fileprivate(set) var made: Made?
        /// Why the files can not be used as they are now; nil: they are.
        fileprivate(set) var problem: TLSFailure?
    }

    private static var refreshPause: Nanoseconds { .seconds(1) }

    private(set) var entries: [Source: Entry] = [:]
    private var refreshesAt = Instant.zero
    private let paths: (Source) -> [String]
    private let read: (Source) throws(TLSFailure) -> Made

    /// - Parameters:
    ///   - paths: the files that a source names.
    ///   - read: reads and checks them.
    init(paths: @escaping (Source) -> [String], read: @escaping (Source) throws(TLSFailure) -> Made) {
        self.paths = paths
        self.read = read
    }

    /// Reads what is new, and forgets what is not wanted.
    mutating func adopt(_ wanted: Set<Source>) {
        entries = entries.filter { wanted.contains($0.key) }
        for source in wanted where entries[source] == nil { load(source) }
    }

    /// Reads the files that have changed, looking once a second at the most. True when there were some.
    mutating func refresh() -> Bool {
        guard Instant.now() >= refreshesAt else { return false }
        refreshesAt = .now() + Self.refreshPause
        let changed = entries.filter { $0.value.fingerprints != fingerprints(of: $0.key) }
        for source in changed.keys { load(source) }
        return !changed.isEmpty
    }

    /// Reads all files anew.
    mutating func reload() {
        for source in entries.keys { load(source) }
    }

    private mutating func load(_ source: Source) {
        var entry = Entry(fingerprints: fingerprints(of: source), made: entries[source]?.made)
        do throws(TLSFailure) { entry.made = try read(source) } catch { entry.problem = error }
        entries[source] = entry
    }

    private func fingerprints(of source: Source) -> [FileFingerprint] { paths(source).map(FileFingerprint.init) }
}
