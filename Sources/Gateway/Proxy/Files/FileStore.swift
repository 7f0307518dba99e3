import Glibc
import HTTP
import Model
import Posix
import Synchronization

/// A node's access to the files that its routes serve. Workers only ask it for recent lookups, and disk threads do the
/// rest.
package final class FileStore: Sendable {
    package struct Limits: Sendable {
        /// The memory for the content of files, including evicted content that slow clients still receive.
        package var memoryBytes: Int = MemoryBudget.unlimited.fileBytes
        /// The size of the largest file that is kept in memory.
        package var residentFileBytes = 2 << 20
        /// The size of the largest file whose first request waits for its entity tag.
        package var hashedAtOnceBytes = 16 << 20
        /// Downloads use descriptors that are otherwise meant for backend connections, and must leave some to those.
        package var openFiles = openFileLimit() / 4
        /// How long a lookup is used, which is how long a change may go unnoticed.
        package var lifetime = Nanoseconds.seconds(1)
        /// How long a request waits for one disk job.
        package var diskTimeout = DiskThreadPool.jobTimeout

        package init() {}
    }

    /// The result of looking up a path for one request.
    struct Reply: Sendable {
        let lookup: FileLookup
        /// The variants that are not in memory, at their indices in `FileLookup.variants`.
        var openFiles: [OpenFile?] = []
    }

    private static let suffixes: KeyValuePairs<ContentCoding, String> = [.br: ".br", .zstd: ".zst", .gzip: ".gz"]
    /// The errors that only mean that a path names no file.
    private static let missingCodes = [ENOENT, ENOTDIR, ENAMETOOLONG, ENXIO, ENODEV, EINVAL, EILSEQ]
    private static let refusalCodes = [EACCES, EPERM, EXDEV, ELOOP]

    let limits: Limits
    let queues: FileRootQueues
    let activity = ApplicationActivity()
    private let roots: FileRoots
    private let tags: FileTags
    private let cache = FileLookupCache()
    private let memory: SharedQuota
    private let descriptors: SharedQuota
    private let lastContentID = Atomic<UInt64>(0)
    private let logThrottle = WorkerLock(LogThrottle())

    package init(_ policy: FileRootPolicy = FileRootPolicy(), limits: Limits = Limits(), disk: DiskThreadPool) {
        self.limits = limits
        queues = FileRootQueues(disk)
        roots = FileRoots(policy, maxAge: limits.lifetime / 10)
        tags = FileTags(jobBytes: limits.hashedAtOnceBytes, disk: disk)
        memory = SharedQuota(limit: limits.memoryBytes)
        descriptors = SharedQuota(limit: limits.openFiles)
    }

    /// Returns a lookup of `path` that is still valid, without any system call. Shortly before one expires it is
    /// repeated in the background, so that requests for a busy file never wait.
    func recentLookup(of path: UnsafeRawBufferPointer, in source: FileSource, at now: Instant) -> FileLookup? {
        let refreshAges = limits.lifetime - limits.lifetime / 4..<limits.lifetime
        guard let (lookup, needsRefresh) = cache.find(path, of: source.id, at: now, refreshAges: refreshAges),
            isCurrent(lookup, in: source, at: now)
        else { return nil }
        if needsRefresh { refresh(lookup, in: source) }
        return lookup
    }

    private func isCurrent(_ lookup: FileLookup, in source: FileSource, at now: Instant) -> Bool {
        if source.hasUpstream, activity.mayHaveChanged(lookup) { return false }
        return now < lookup.time + limits.lifetime && lookup.time >= roots.lastSwitch
    }

    @inline(never)
    private func refresh(_ lookup: FileLookup, in source: FileSource) {
        _ = queues.submit(for: source.settings.root) { [self] in _ = load(Array(lookup.path), in: source, after: lookup)
        }
    }

    /// Evicts the content of files until it takes a quarter of its memory.
    func shrink() {
        while memory.usedCount > memory.limit / 4, cache.evictContent() {}
    }

    // MARK: - On disk threads

    /// Looks up a path for a request. Returns nil if the root or the file is unavailable.
    ///
    /// - Parameter needsTag: Whether the request has a condition on the entity tag, and so waits a while for a large file's.
    func lookUp(_ path: [UInt8], in source: FileSource, needsTag: Bool = false) -> Reply? {
        let now = Instant.now()
        let previous = path.withUnsafeBytes { cache.find($0, of: source.id, at: now, refreshAges: nil) }?.lookup
        // Of many requests that missed the cache together, only the first few read the file.
        if let previous, previous.isComplete, isCurrent(previous, in: source, at: now) {
            return Reply(lookup: previous)
        }
        let reply = load(path, in: source, after: previous)
        guard needsTag, let files = reply?.openFiles.compactMap(\.self),
            reply?.lookup.variants.contains(where: { $0.etag == nil }) == true,
            tags.waitForTags(of: files, until: now + limits.diskTimeout / 2)
        else { return reply }
        return load(path, in: source, after: reply?.lookup)
    }

    /// Says why the node cannot serve a route's root or its fallback, or returns nil if it can.
    package func problem(withRoot path: String, fallbacks: [String]) -> FileRootProblem? {
        var (now, realPath) = (Instant.now(), [UInt8]())
        do throws(FileRootError) {
            let root = try roots.open(path, asOf: &now, realPath: &realPath)
            for fallback in fallbacks {
                do throws(SystemError) {
                    let status = try Self.status(of: root.open(Array(fallback.utf8)))
                    if !status.isRegularFile { throw SystemError("open", code: SystemError.notRegularFile) }
                } catch {
                    return .fallback(fallback, reason: Self.explain(error))
                }
            }
            return nil
        } catch {
            return .root(error)
        }
    }

    private func load(_ path: [UInt8], in source: FileSource, after previous: FileLookup?) -> Reply? {
        let counts = activity.counts
        var (time, realPath) = (Instant.now(), [UInt8]())
        // `problem(withRoot:fallbacks:)` reports a root that cannot be opened.
        guard let root = try? roots.open(source.settings.root, asOf: &time, realPath: &realPath) else { return nil }
        var reply = Reply(lookup: FileLookup(source, root: realPath, path: path, at: time, after: counts, .missing))
        for name in source.names(for: path) {
            do {
                var (outcome, files) = try loadVariants(of: name, in: root, source, reusing: previous?.contents ?? [])
                if outcome == .missing, name == path, let asset = loadSupersededAsset(name, in: source) {
                    (outcome, files) = (.file, asset)
                }
                if outcome == .missing || outcome == .directory && name != path { continue }
                // An application has URLs such as /assets, which a directory without an index must not take from it.
                guard let found = outcome == .directory && source.hasUpstream ? index(of: name, in: root, source) : name
                else { continue }
                let lookup = FileLookup(
                    source, root: realPath, path: path, at: time, after: counts, outcome, name: found,
                    originalName: original(of: found, in: root, source), files: files)
                reply = Reply(lookup: lookup, openFiles: files.map(\.openFile))
                // about.html wins over the directory about, because site generators make both.
                if outcome != .directory { break }
            } catch {
                report(error, source.path(of: name))
                return nil
            }
        }
        cache.store(reply.lookup)
        return reply
    }

    /// A page from the previous release is served until the switch is noticed, and its clients then ask for its assets.
    private func loadSupersededAsset(_ name: [UInt8], in source: FileSource) -> [LoadedFile]? {
        guard let root = roots.openSuperseded(source.settings.root, maxAge: limits.lifetime * 2, at: .now()),
            let (outcome, files) = try? loadVariants(of: name, in: root, source, reusing: [])
        else { return nil }
        return outcome == .file ? files : nil
    }

    private func index(of directory: [UInt8], in root: borrowing Directory, _ source: FileSource) -> [UInt8]? {
        for name in source.names(for: directory + [.slash])
        where (try? Self.status(of: roots.open(name, in: root, source.settings)))?.isRegularFile == true {
            return name
        }
        return nil
    }

    /// Returns the name of the file of which `name` is a precompressed form, or an empty one.
    private func original(of name: [UInt8], in root: borrowing Directory, _ source: FileSource) -> [UInt8] {
        guard source.settings.servesPrecompressed, let dot = name.lastIndex(of: .period),
            Self.suffixes.contains(where: { name[dot...].elementsEqual($0.value.utf8) })
        else { return [] }
        let original: [UInt8] = Array(name[..<dot])
        let status: stat? = try? Self.status(of: roots.open(original, in: root, source.settings))
        return status?.isRegularFile == true ? original : []
    }

    private func loadVariants(
        of name: [UInt8], in root: borrowing Directory, _ source: FileSource, reusing known: [FileContent]
    ) throws(SystemError) -> (FileLookup.Outcome, [LoadedFile]) {
        var files: [LoadedFile] = []
        func addVariant(_ name: [UInt8], _ coding: ContentCoding?) throws(SystemError) -> FileLookup.Outcome {
            do throws(SystemError) {
                let file = try roots.open(name, in: root, source.settings)
                let status = try Self.status(of: file)
                guard status.isRegularFile else { return status.st_mode & S_IFMT == S_IFDIR ? .directory : .missing }
                if source.settings.mayHavePrivateKey(name) { return .missing }
                if source.hasUpstream, RouteFiles.isScript(name) { return .script }
                let isLink: Bool = try Self.isLinkToSource(name, in: source)
                if isLink || source.withholdsSource(name) {
                    if !source.hasUpstream, coding == nil {
                        report("it may hold a PHP source; set sendPHPSources to publish it", source.path(of: name))
                    }
                    return .missing
                }
                files.append(try load(file, FileVersion(status), coding, named: name, in: source, reusing: known))
                return .file
            } catch {
                if Self.missingCodes.contains(error.code) { return .missing }
                guard Self.refusalCodes.contains(error.code) else { throw error }
                report(error, source.path(of: name))
                return error.code == EXDEV || error.code == ELOOP ? .missing : .forbidden
            }
        }
        let outcome = try addVariant(name, nil)
        if outcome == .file || outcome == .script, try isDenied(name, in: root, source) { return (.forbidden, []) }
        if outcome == .file, source.settings.servesPrecompressed {
            for (coding, suffix) in Self.suffixes { _ = try addVariant(name + suffix.utf8, coding) }
        }
        return (outcome, files)
    }

    /// The nearest `.htaccess` with a rule decides. That of the root does not count, because the route publishes it.
    private func isDenied(_ name: [UInt8], in root: borrowing Directory, _ source: FileSource) throws(SystemError)
        -> Bool
    {
        guard !source.settings.ignoresHtaccess else { return false }
        for slash in name.indices.reversed() where name[slash] == .slash {
            let path = Array(name[...slash]) + HtaccessRule.fileName.utf8
            guard let rule = try readHtaccess(path, in: root, source) else { continue }
            guard let refusal = rule.refusal(checksClients: source.checksClients) else { return false }
            report("\(quoted(source.path(of: path))) \(refusal)", source.path(of: name))
            return true
        }
        return false
    }

    private func readHtaccess(_ path: [UInt8], in root: borrowing Directory, _ source: FileSource) throws(SystemError)
        -> HtaccessRule?
    {
        do throws(SystemError) {
            let file = try roots.open(path, in: root, source.settings)
            let status = try Self.status(of: file)
            guard status.isRegularFile else { return nil }
            guard status.st_size <= HtaccessRule.maxBytes else { return .unreadable }
            var bytes = [UInt8](repeating: 0, count: status.st_size)
            let descriptor = file.raw
            let count = retryingOnInterrupt { pread(descriptor, &bytes, status.st_size, 0) }
            guard count >= 0 else { throw SystemError("read") }
            return HtaccessRule(Array(bytes[..<count]))
        } catch {
            if Self.missingCodes.contains(error.code) { return nil }
            guard Self.refusalCodes.contains(error.code) else { throw error }
            return .unreadable
        }
    }

    private static func isLinkToSource(_ name: [UInt8], in source: FileSource) throws(SystemError) -> Bool {
        let path = source.path(of: name)
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFLNK else { return false }
        return source.withholdsSource(Array(try canonicalPath(path).utf8))
    }

    private func load(
        _ file: consuming FileDescriptor, _ version: FileVersion, _ coding: ContentCoding?, named name: [UInt8],
        in source: FileSource,
        reusing known: [FileContent]
    ) throws(SystemError) -> LoadedFile {
        var content = known.first { $0.version == version }
        if content == nil { content = try readWhole(file, version) }
        if let content {
            return LoadedFile(coding: coding, version: version, tag: content.tag, content: content)
        }
        let openFile = try OpenFile(
            file, version, path: source.path(of: name), root: source.settings.root, quota: descriptors, queues: queues)
        return LoadedFile(
            coding: coding, version: version, tag: try tags.tag(of: openFile, at: .now()), openFile: openFile)
    }

    /// Returns nil if the file is too large, or if slow clients hold all the memory.
    private func readWhole(_ file: borrowing FileDescriptor, _ version: FileVersion) throws(SystemError) -> FileContent?
    {
        guard version.size <= min(limits.residentFileBytes, limits.memoryBytes) else { return nil }
        while !memory.reserve(version.size) {
            guard cache.evictContent() else { return nil }
        }
        let (bytes, isSettled) = (FileBytes(count: version.size, reservedIn: memory), version.isSettled(at: .now()))
        try version.read(file.raw, into: bytes.buffer, at: 0)
        return FileContent(
            id: lastContentID.add(1, ordering: .relaxed).newValue, bytes: bytes,
            tag: FileTags.tag(of: UnsafeRawBufferPointer(bytes.buffer)), version: isSettled ? version : nil)
    }

    /// Reads a part of a file that is not in memory. Returns nil if that fails.
    func read(_ range: Range<Int>, of file: OpenFile) -> FileBytes? {
        let bytes = FileBytes(count: range.count)
        do {
            try file.read(into: bytes.buffer, at: range.lowerBound)
            return bytes
        } catch {
            report(error, file.path)
            return nil
        }
    }

    private static func status(of file: borrowing FileDescriptor) throws(SystemError) -> stat {
        var status = stat()
        guard fstat(file.raw, &status) == 0 else { throw SystemError("stat") }
        return status
    }

    private func report(_ error: SystemError, _ path: String) { report(Self.explain(error), path) }

    private func report(_ reason: String, _ path: String) {
        guard let suffix = logThrottle.withLock({ $0.next(at: .now()) }) else { return }
        Log.warning("files: cannot serve \(quoted(path)): \(reason)\(suffix)")
    }

    private static func explain(_ error: SystemError) -> String {
        switch error.code {
        case EXDEV:
            "a symbolic link is absolute or leads out of the root; set followLinks, and have its target in fileRoots"
        case ELOOP: "symbolic links form a loop; correct them"
        case ESTALE: "the file changed while it was read; write a new file and rename it instead"
        default: "\(SystemError.message(for: error.code)); \(error.hint)"
        }
    }
}

extension stat {
    fileprivate var isRegularFile: Bool { st_mode & S_IFMT == S_IFREG }
}
