import Glibc
import Posix

/// Access to the files that the given ones name: includes, and lists of patterns or certificates.
package struct FileAccess {
    /// Returns nil if the file cannot be read.
    let read: (_ path: String) -> [UInt8]?
    /// Returns the paths that match a wildcard pattern.
    let match: (_ pattern: String) -> [String]

    /// Whether all files that the original reads are known to be here.
    let isComplete: Bool

    package init(files: [String: [UInt8]]) {
        isComplete = true
        read = { files[$0] }
        match = { pattern in files.keys.filter { fnmatch(pattern, $0, FNM_PATHNAME | FNM_PERIOD) == 0 } }
    }

    /// Reads from the file system.
    package init() {
        isComplete = false
        read = { try? readFile($0, limit: SourceReader.maxBytes) }
        match = { pattern in
            var found = glob_t()
            defer { globfree(&found) }
            guard glob(pattern, 0, nil, &found) == 0 else { return [] }
            return (0..<Int(found.gl_pathc)).compactMap { found.gl_pathv[$0].map { String(cString: $0) } }
        }
    }
}

/// Reads files within limits that hold for all of them together, so that includes cannot multiply the work.
package final class SourceReader {
    package static let maxBytes = 16 << 20
    static let maxFiles = 20_000
    static let maxDirectives = 200_000
    static let maxDepth = 32

    let access: FileAccess
    private var (bytes, files) = (0, 0)
    private(set) var directives = 0

    init(_ access: FileAccess) { self.access = access }

    func count(_ file: SourceFile, at line: SourceLine) throws(SourceError) {
        (bytes, files) = (bytes + file.bytes.count, files + 1)
        guard bytes <= Self.maxBytes, files <= Self.maxFiles else {
            throw SourceError(line, "the input exceeds 16 MiB or \(Self.maxFiles) files; convert it in parts")
        }
    }

    func directive(_ words: [String], at line: SourceLine) throws(SourceError)
        -> Directive
    {
        directives += 1
        guard directives <= Self.maxDirectives else {
            throw SourceError(line, "the input exceeds \(Self.maxDirectives) directives; convert it in parts")
        }
        return Directive(words, at: line)
    }

    func read(_ path: String, from access: FileAccess, at line: SourceLine) throws(SourceError) -> SourceFile? {
        guard let bytes = access.read(path) else { return nil }
        let file = SourceFile(path: path, bytes: bytes)
        try count(file, at: line)
        return file
    }

    /// Returns the entries of a file with one on each line. A copy beside the configuration will do.
    func list(_ path: String, at line: SourceLine) throws(Unsupported) -> [String] {
        let paths = [path, path.baseName].map { resolve($0, relativeTo: line.file) }
        guard let file = paths.lazy.compactMap({ try? self.read($0, from: self.access, at: line) }).first else {
            throw Unsupported("cannot read \(printable(path)); put a copy beside the configuration")
        }
        return file.lines.map { String(word: $0.bytes).words.joined(separator: " ") }.filter {
            !$0.isEmpty && !$0.hasPrefix("#")
        }
    }
}
