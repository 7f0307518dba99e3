import HTTP

/// The value that a request had for a field on which its cached response varies (RFC 9111 section 4.1).
package struct VaryField: Equatable, Sendable {
    private enum Content: Equatable {
        case absent
        /// The values of all field lines with this name, joined by commas.
        case text([UInt8])
        /// `Accept-Encoding`, normalized to a bit set of accepted codings because browsers spell it in many ways.
        case codings(UInt8)
    }

    /// The lowercase name of the request header field on which the cached response varies.
    let name: [UInt8]
    private let content: Content

    /// Reads the value of the field `name` from a request, to select a cached variant.
    ///
    /// - Parameter head: The request head as the backend receives it.
    init(_ name: some Sequence<UInt8>, inHead head: UnsafeRawBufferPointer) {
        self.name = name.map(\.lowercased)
        var (text, isPresent) = ([UInt8](), false)
        var preferences = AcceptEncodingPreferences()
        self.name.withUnsafeBytes { name in
            HeadLineIterator.forEachValue(of: name, in: head) { value in
                if isPresent { text += VaryField.separator }
                text += head[value.range]
                isPresent = true
                preferences.parse(value, of: head)
            }
        }
        if self.name.elementsEqual("accept-encoding".utf8) {
            content = .codings(preferences.acceptedMask)
        } else {
            content = isPresent ? .text(text) : .absent
        }
    }

    /// Whether the request has a field that only some backends treat as `name`, such as `X_Tenant` for `X-Tenant`.
    static func hasAmbiguousSpelling(_ name: [UInt8], inHead head: UnsafeRawBufferPointer) -> Bool {
        HeadLineIterator(head).contains { (line: HeadByteRange) -> Bool in
            guard Int(line.count) > name.count, head[line.start + name.count] == UInt8.colon else { return false }
            let written = head[line.start..<line.start + name.count]
            if written.elementsEqual(name, by: { $0.lowercased == $1 }) { return false }
            return written.elementsEqual(name, by: { $0.cgiNormalized == $1.cgiNormalized })
        }
    }

    /// The approximate memory use of this stored `Vary` value. It counts toward the cache's limit because clients
    /// control the length of the value.
    var byteCount: Int {
        guard case .text(let text) = content else { return name.count + 64 }
        return name.count + text.capacity + 96
    }

    private static let separator = Array(", ".utf8)

    /// Whether another request would give the backend the same value for this `Vary` field, so that the cached response
    /// may serve it.
    func matches(_ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable) -> Bool {
        name.withUnsafeBytes { name in
            switch content {
            case .codings(let accepted):
                var preferences = AcceptEncodingPreferences()
                let isReadable = headers.forEachValue(of: name, fields) { preferences.parse($0, of: $1) }
                return isReadable && preferences.acceptedMask == accepted
            case .absent:
                var isPresent = false
                let isReadable = headers.forEachValue(of: name, fields) { _, _ in isPresent = true }
                return isReadable && !isPresent
            case .text(let text):
                var (position, isPresent, isEqual) = (0, false, true)
                let isReadable = headers.forEachValue(of: name, fields) { value, bytes in
                    if isPresent, !Self.consume(Self.separator, text, &position) { isEqual = false }
                    if !Self.consume(bytes[value.range], text, &position) { isEqual = false }
                    isPresent = true
                }
                return isReadable && isPresent && isEqual && position == text.count
            }
        }
    }

    private static func consume(_ part: some Collection<UInt8>, _ text: [UInt8], _ position: inout Int)
        -> Bool
    {
        guard part.count <= text.count - position else { return false }
        for byte in part {
            if text[position] != byte { return false }
            position += 1
        }
        return true
    }
}
