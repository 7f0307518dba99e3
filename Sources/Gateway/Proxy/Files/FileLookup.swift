import HTTP
import Model
import Posix

/// The result of looking up a path below a route's root. It is immutable, and all workers share it.
final class FileLookup: @unchecked Sendable {
    enum Outcome {
        case file, directory, missing, forbidden
        /// A PHP script on a route with an upstream. It has no variants.
        case script
    }

    /// A file or one of its precompressed forms. Its buffers belong to the lookup.
    struct Variant: Representation {
        let coding: ContentCoding?
        let size: Int
        /// Nil until a large file has been hashed.
        let etag: UnsafeRawBufferPointer?
        let lastModified: UnsafeRawBufferPointer?
        /// The content, or nil if it has to be read from the disk for each response.
        let content: UnsafeRawBufferPointer?
        /// Identifies `content` within this process.
        let contentID: UInt64

        /// A rollback can bring back an older file.
        var requiresEqualDate: Bool { true }
    }

    /// Reproducible builds and container images give all files one date before this, the start of 2000. It validates
    /// nothing, and browsers would conclude from it that a file stays fresh for years.
    private static let earliestRealDate = 946_684_800

    let sourceID: UInt64
    /// The root without symbolic links. PHP caches scripts by path, so a link would keep it on the previous release.
    let root: UnsafeRawBufferPointer
    let path: UnsafeRawBufferPointer
    /// The path of the file that `path` names, which differs for the index of a directory.
    let name: UnsafeRawBufferPointer
    /// The path of the file of which this one is a precompressed form, or empty if there is none.
    let originalName: UnsafeRawBufferPointer
    /// A time at or before which the file system was read.
    let time: Instant
    /// The counts from before the file system was read.
    let activity: ApplicationActivity.Counts
    let outcome: Outcome
    let contentType: UnsafeRawBufferPointer
    /// Whether the file is the route's fallback, under whatever path it was requested.
    private let isFallback: Bool
    /// The file itself, followed by its precompressed forms in order of preference. Empty unless `outcome` is `file`.
    let variants: UnsafeBufferPointer<Variant>
    /// The codings of the precompressed forms.
    let codings: UnsafeBufferPointer<ContentCoding>
    /// The owners of the variants' content.
    let contents: [FileContent]
    private let arena = MemoryArena(blockSize: 512)

    init(
        _ source: FileSource, root: [UInt8], path: [UInt8], at time: Instant,
        after activity: ApplicationActivity.Counts,
        _ outcome: Outcome, name: [UInt8] = [], originalName: [UInt8] = [], files: [LoadedFile] = []
    ) {
        let arena = arena
        sourceID = source.id
        self.root = source.hasUpstream ? UnsafeRawBufferPointer(arena.copy(root)) : .empty
        self.path = UnsafeRawBufferPointer(arena.copy(path))
        self.name = UnsafeRawBufferPointer(arena.copy(name))
        self.originalName = UnsafeRawBufferPointer(arena.copy(originalName))
        self.time = time
        self.activity = activity
        self.outcome = outcome
        contentType = files.isEmpty ? .empty : arena.copy(MediaTypes.type(ofFile: name, custom: source.settings.types))
        isFallback = name.elementsEqual(source.fallback)
        codings = arena.copy(files.compactMap(\.coding))
        contents = files.compactMap(\.content)
        variants = arena.copy(
            files.map { file in
                Variant(
                    coding: file.coding, size: file.version.size,
                    etag: file.tag.map { arena.copy($0) },
                    lastModified: Self.lastModified(file.version).map { arena.copy($0) },
                    content: file.content.map { UnsafeRawBufferPointer($0.bytes.buffer) },
                    contentID: file.content?.id ?? 0)
            })
    }

    /// Whether every response can be made without the disk.
    var isComplete: Bool { contents.count == variants.count }

    private static func lastModified(_ version: FileVersion) -> String? {
        let seconds = version.modifiedSeconds
        guard seconds >= earliestRealDate, seconds <= WallTime.now().millisecondsSince1970 / 1000 else { return nil }
        return String(unsafeUninitializedCapacity: 64) { buffer in
            var output = HeadWriter(UnsafeMutableRawBufferPointer(buffer))
            output.write(HTTPDate(WallTime(secondsSince1970: seconds)))
            return output.end
        }
    }

    // MARK: - Head

    /// Writes the response head as a backend would send it, and fills `fields` as the parser would. The route's
    /// policies then treat it like any other.
    func writeHead(
        of variant: Variant, _ part: CachedResponseSelection, isError: Bool = false,
        _ fields: borrowing HeaderFieldTable,
        into buffer: UnsafeMutableRawBufferPointer
    ) -> ResponseHead {
        var (head, output) = (ResponseHead(), HeadWriter(buffer))
        head.traits.status = isError ? 404 : part.status
        output.write(ReasonPhrase.of(head.traits.status))
        head.reason = HeadByteRange(from: 0, to: output.end)
        output.write("\r\n")
        func add(_ field: HeaderField?) {
            guard let field else { return }
            fields[head.fieldCount] = field
            head.fieldCount += 1
        }
        add(output.writeField("Content-Type") { $0.write(contentType) })
        if let coding = variant.coding {
            add(output.writeField("Content-Encoding") { $0.write(coding.token) })
        } else if !isError {
            add(output.writeField("Accept-Ranges") { $0.write("bytes") })
        }
        add(part.writeContentRange(ofLength: variant.size, to: &output))
        if !isError, let etag = variant.etag { add(output.writeField("ETag") { $0.write(etag) }) }
        if !isError, let date = variant.lastModified { add(output.writeField("Last-Modified") { $0.write(date) }) }
        if !codings.isEmpty { add(output.writeField("Vary") { $0.write("Accept-Encoding") }) }
        // The fallback names the current scripts, so a browser that kept it would keep running the previous release.
        if isFallback { add(output.writeField("Cache-Control") { $0.write("no-cache") }) }
        output.write("\r\n")
        head.byteCount = output.end
        return head
    }
}

/// The whole content of a file. Later lookups share it for as long as the file stays the same.
struct FileContent: Sendable {
    let id: UInt64
    let bytes: FileBytes
    let tag: String
    /// The version that has this content, or nil if the file was too new for its version to show further changes.
    let version: FileVersion?
}

/// A file as a disk thread found it: either in memory or open.
struct LoadedFile: Sendable {
    let coding: ContentCoding?
    let version: FileVersion
    let tag: String?
    var content: FileContent?
    var openFile: OpenFile?
}

extension CachedResponseSelection {
    fileprivate var status: UInt16 {
        switch self {
        case .full: 200
        case .range: 206
        case .notModified: 304
        case .unsatisfiableRange: 416
        }
    }
}

extension ContentCoding {
    fileprivate var token: StaticString {
        switch self {
        case .zstd: "zstd"
        case .br: "br"
        case .gzip: "gzip"
        }
    }
}
