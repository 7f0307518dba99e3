import HTTP
import Model

/// A set of transformations by which a backend may interpret a request differently from the gateway. The empty set is
/// the gateway's own interpretation.
struct BackendPathInterpretation: OptionSet {
    let rawValue: UInt16

    /// The backend treats `%2F` as a path separator, as nginx and WSGI servers do.
    static let slashes = BackendPathInterpretation(rawValue: 1 << 0)
    /// The backend treats `%5C` as a path separator, as on Windows. No backend gets a backslash that is not
    /// percent-encoded; see `BackslashEncoder`.
    static let backslashes = BackendPathInterpretation(rawValue: 1 << 1)
    /// The backend removes `;` and the rest of its segment before it decodes the path, as Tomcat does.
    static let rawParameters = BackendPathInterpretation(rawValue: 1 << 2)
    /// The backend removes `;` path parameters after decoding the path, so that `%3B` starts a parameter and a decoded
    /// separator ends it.
    static let decodedParameters = BackendPathInterpretation(rawValue: 1 << 3)
    /// The backend ignores the case of ASCII letters in the path, as Express does.
    static let pathCase = BackendPathInterpretation(rawValue: 1 << 4)
    /// The backend ignores the case of the method, as Flask does. The gateway's request parser already rejects standard
    /// methods that are not uppercase.
    static let methodCase = BackendPathInterpretation(rawValue: 1 << 5)
    /// The backend ignores a final `%0A` in the path, as `$` does in the regular expressions of PCRE and Python.
    static let finalNewline = BackendPathInterpretation(rawValue: 1 << 6)
    /// The backend ignores the name of its front controller; see `FrontControllerNames`.
    static let script = BackendPathInterpretation(rawValue: 1 << 7)
    /// The backend removes a `.` segment that decoding has revealed, as nginx does. WSGI servers keep it.
    static let dotSegments: BackendPathInterpretation = BackendPathInterpretation(rawValue: 1 << 8)
    /// The backend reads another value than the first of a repeated query parameter, header or cookie, as PHP does.
    static let repeatedValues: BackendPathInterpretation = BackendPathInterpretation(rawValue: 1 << 9)

    /// All non-empty subsets of these transformations. Each subset comes after all of its own subsets.
    var combinations: Combinations { Combinations(mask: rawValue) }

    struct Combinations: Sequence, IteratorProtocol {
        fileprivate let mask: UInt16
        fileprivate var current: UInt16 = 0

        mutating func next() -> BackendPathInterpretation? {
            guard current != mask else { return nil }
            current = (current &- mask) & mask
            return BackendPathInterpretation(rawValue: current)
        }
    }
}

extension BackendPathInterpretation {
    init(_ kind: PathInterpretationKind) {
        switch kind {
        case .slashes: self = [.slashes, .backslashes, .dotSegments]
        case .parameters: self = [.rawParameters, .decodedParameters]
        case .letterCase: self = [.pathCase, .methodCase]
        case .newline: self = .finalNewline
        case .script: self = .script
        }
    }

    /// Creates the set of transformations that could change the given normalized path.
    @inline(__always)
    init(affecting path: RawSpan) {
        self = []
        var index = ByteScanner.plainPathEnd(path)
        while index < path.byteCount {
            let byte = ByteScanner.byte(path, index)
            if byte == .percent, index + 2 < path.byteCount {
                let digits = (ByteScanner.byte(path, index + 1), ByteScanner.byte(path, index + 2))
                if digits == (UInt8(ascii: "2"), UInt8(ascii: "F")) { insert(.slashes) }
                if digits == (UInt8(ascii: "5"), UInt8(ascii: "C")) { insert(.backslashes) }
                if digits == (UInt8(ascii: "0"), UInt8(ascii: "A")) { insert(.finalNewline) }
                let followsDot: Bool = index > 0 && ByteScanner.byte(path, index - 1) == .period
                if followsDot, !isDisjoint(with: [.slashes, .backslashes]) { insert(.dotSegments) }
                index += 2
            } else if byte == .semicolon {
                formUnion([.rawParameters, .decodedParameters])
            } else if byte != byte.lowercased {
                insert(.pathCase)
            }
            index += 1
        }
    }

    init(affectingPathsOf route: Route) {
        self = []
        let patterns = route.paths.map { PathPattern($0) }
        if patterns.contains(where: { FrontControllerNames.pagePath(of: $0) != nil }) { insert(.script) }
        for label in patterns.flatMap(\.segments).compactMap(\.label) {
            formUnion(label.withUnsafeBytes { BackendPathInterpretation(affecting: $0.bytes) })
        }
        if !route.isCaseSensitive { remove(.pathCase) }
    }

    /// Writes the normalized form of `path` under this interpretation, and returns its length.
    ///
    /// No `..` segment can arise here, because `PathNormalizer` rejects one next to an encoded separator or before a
    /// semicolon.
    ///
    /// - Parameters:
    ///   - path: The path as backends receive it. The normalized form would not distinguish `;` from `%3B`.
    ///   - output: A buffer that is `PathNormalizer.maxExpansion` times as long as the path.
    func write(_ path: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Int {
        output[0] = .slash
        var (index, end) = (1, 1)
        var isInParameter = false
        while index < path.count {
            var byte = path[index]
            index += 1
            if byte == .semicolon, contains(.rawParameters) {
                while index < path.count, path[index] != .slash { index += 1 }
                continue
            }
            var isSeparator = byte == .slash
            if byte == .percent, index + 2 <= path.count, let high = path[index].hexadecimalValue,
                let low = path[index + 1].hexadecimalValue
            {
                byte = high << 4 | low
                index += 2
                if byte == .lineFeed, index == path.count, contains(.finalNewline) { break }
                isSeparator = byte == .slash && contains(.slashes) || byte == .backslash && contains(.backslashes)
            }
            isInParameter = !isSeparator && (isInParameter || byte == .semicolon && contains(.decodedParameters))
            if isSeparator, contains(.dotSegments), output[end - 1] == .period, output[end - 2] == .slash { end -= 1 }
            if isInParameter || isSeparator && output[end - 1] == .slash { continue }
            if isSeparator || ASCIICharacterSet.normalizedPath.contains(byte) {
                output[end] = isSeparator ? .slash : contains(.pathCase) ? byte.lowercased : byte
                end += 1
            } else {
                output[end] = .percent
                output[end + 1] = (byte >> 4).hexadecimalDigit
                output[end + 2] = (byte & 15).hexadecimalDigit
                end += 3
            }
        }
        return end
    }

    /// Returns a route's path with these transformations applied to its literal segments. This allocates, so do not
    /// call it on the hot path.
    func applied(to pattern: PathPattern) -> PathPattern {
        if isEmpty { return pattern }
        var result = pattern
        result.segments = pattern.segments.enumerated().flatMap { index, segment in
            guard case .literal(let text) = segment else { return [segment] }
            let isLast = index == pattern.segments.count - 1
            let interpretation = isLast ? self : subtracting(.finalNewline)
            let path = Array("/\(text)".utf8).withUnsafeBytes { interpretation.interpretedPath(of: $0) }
            return isLast ? PathPattern(path).segments : Array(PathPattern(path).prefixSegments)
        }
        return contains(.script) ? FrontControllerNames.pagePath(of: result) ?? result : result
    }

    /// Returns `path` as a backend with these path transformations would interpret it. This allocates, so do not call
    /// it on the hot path.
    private func interpretedPath(of path: UnsafeRawBufferPointer) -> String {
        String(unsafeUninitializedCapacity: PathNormalizer.maxExpansion * path.count) {
            write(path, into: UnsafeMutableRawBufferPointer($0))
        }
    }
}
