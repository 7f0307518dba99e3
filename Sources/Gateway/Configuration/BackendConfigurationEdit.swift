import HTTP
import Model
import Posix

/// An edit to one backend in the source text of a gateway file. The edit preserves every other byte that the operator
/// wrote.
package enum BackendConfigurationEdit: Sendable {
    /// Adds the backend to its upstream in the gateway file if it is missing, and sets its weight if one is given.
    case put(BackendKey, weight: Int?)
    case remove(BackendKey)

    package enum EditError: Error, Equatable, Sendable {
        case unknownUpstream(String, known: [String])
        /// The upstream is an address, which only a route can use in place of a name.
        case unnamedUpstream(String)
        case unknownBackend(BackendKey, known: [String])
        /// The upstream's algorithm requires a weight for each backend.
        case missingWeight(upstream: String)
        /// The text cannot be parsed as a gateway file with backend lists.
        case unreadable
    }

    package var backend: BackendKey {
        switch self {
        case .put(let backend, _), .remove(let backend): backend
        }
    }

    /// Returns the gateway file's text with this backend edit applied, or nil if the edit would change nothing. The
    /// caller must validate the result.
    package func applied(to source: String) throws(EditError) -> String? {
        let text = BackendListEditor(source)
        let list = try text.backends(of: backend.upstream)
        switch self {
        case .put(let backend, let weight):
            guard let existing = list.elements.first(where: { $0.address == backend.address }) else {
                if weight == nil, list.upstream["algorithm"]?.string == BalancingAlgorithm.weighted.rawValue {
                    throw .missingWeight(upstream: backend.upstream)
                }
                let address = "\"\(list.impliesTLS ? "https://" : "")\(backend.address)\""
                return text.bytes.replacing(text.addition(Self.text(of: address, weight), to: list))
            }
            guard let weight, existing.value["weight"]?.integer != weight else { return nil }
            let address = String(decoding: text.bytes[existing.value.range], as: UTF8.self)
            let replacement =
                existing.value.string == nil
                ? existing.value.replacement(settingWeight: weight, after: "address")
                : TextReplacement(range: existing.value.range, text: Self.text(of: address, weight))
            return text.bytes.replacing([replacement])
        case .remove(let backend):
            guard let existing = list.elements.first(where: { $0.address == backend.address }) else {
                throw .unknownBackend(backend, known: list.elements.compactMap { $0.address?.description })
            }
            let removal =
                list.isArray ? text.removal(of: existing.value.range) : TextReplacement(range: list.range, text: "[]")
            return text.bytes.replacing([removal] + (list.elements.count == 1 ? list.explicitTLS : []))
        }
    }

    private static func text(of quotedAddress: String, _ weight: Int?) -> String {
        "{ address: \(quotedAddress)\(weight.map { ", weight: \($0)" } ?? "") }"
    }
}

/// Locates the backend lists in the source text of a gateway file and computes edits to them.
private struct BackendListEditor {
    struct List {
        var range: Range<Int>
        var elements: [Element]
        /// False if a single backend is written without brackets.
        var isArray: Bool
        var upstream: JSON5Value

        /// Whether the upstream uses TLS only because its backends are `https` URLs.
        var impliesTLS: Bool { (upstream["tls"]?.content ?? .null) == .null && upstream.impliesBackendTLS }

        /// The replacements that keep TLS on for future backends when the last URL is removed.
        var explicitTLS: [TextReplacement] {
            guard impliesTLS else { return [] }
            if let null = upstream["tls"] { return [TextReplacement(range: null.range, text: "{}")] }
            return [TextReplacement(range: range.upperBound..<range.upperBound, text: ", tls: {}")]
        }
    }

    struct Element {
        var value: JSON5Value
        var address: BackendAddress?
    }

    let bytes: [UInt8]

    init(_ source: String) { bytes = Array(source.utf8) }

    func backends(of upstream: String) throws(BackendConfigurationEdit.EditError) -> List {
        guard let root = try? JSON5Parser.parse(bytes) else { throw .unreadable }
        if upstream.contains(":") { throw .unnamedUpstream(upstream) }
        let upstreams = root["upstreams"]?.listElements ?? []
        guard let found = upstreams.first(where: { $0["name"]?.string == upstream }) else {
            throw .unknownUpstream(upstream, known: upstreams.compactMap { $0["name"]?.string })
        }
        guard let list = found["backends"] else { throw .unreadable }
        return List(
            range: list.range, elements: try list.listElements.map(Self.element), isArray: list.elements != nil,
            upstream: found)
    }

    private static func element(_ value: JSON5Value) throws(BackendConfigurationEdit.EditError) -> Element {
        guard let address = value.string ?? (value["address"] ?? value["service"] ?? value["kubernetes"])?.string else {
            throw .unreadable
        }
        let url = HTTPURL(address)?.hostPort.numericAddress
        return Element(value: value, address: BackendAddress(url?.description ?? address))
    }

    /// Returns the text replacements that append an element to a backend list in the gateway file. The element gets its
    /// own line if the last element has one.
    func addition(_ element: String, to list: List) -> [TextReplacement] {
        guard list.isArray else {
            let only = String(decoding: bytes[list.range], as: UTF8.self)
            return [TextReplacement(range: list.range, text: "[\(only), \(element)]")]
        }
        let end = list.range.upperBound - 1
        guard let last = list.elements.last else { return [TextReplacement(range: end..<end, text: element)] }
        let hasComma = commaFollows(last.value.range.upperBound, before: end)
        let indentation = last.value.range.lowerBound - lineStart(of: last.value.range.lowerBound)
        let closingLineStart = lineStart(of: end)
        guard isBlank(lineStart(of: last.value.range.lowerBound)..<last.value.range.lowerBound),
            isBlank(closingLineStart..<end),
            closingLineStart > last.value.range.upperBound
        else {
            let position = last.value.range.upperBound
            return [TextReplacement(range: position..<position, text: ", \(element)")]
        }
        let indent = String(
            decoding: bytes[(last.value.range.lowerBound - indentation)..<last.value.range.lowerBound], as: UTF8.self)
        let lineEnd = bytes[closingLineStart - 2] == UInt8(ascii: "\r") ? "\r\n" : "\n"
        let line = TextReplacement(range: closingLineStart..<closingLineStart, text: "\(indent)\(element),\(lineEnd)")
        let position = last.value.range.upperBound
        return hasComma ? [line] : [TextReplacement(range: position..<position, text: ","), line]
    }

    /// Returns the text replacement that removes a list element and its comma from the gateway file. The whole line is
    /// removed if it holds nothing else but a comment.
    func removal(of element: Range<Int>) -> TextReplacement {
        let start = lineStart(of: element.lowerBound)
        let startsLine = isBlank(start..<element.lowerBound)
        var end = skippingBlanks(from: element.upperBound)
        if end < bytes.count, bytes[end] == UInt8(ascii: ",") { end = skippingBlanks(from: end + 1) }
        guard startsLine else { return TextReplacement(range: element.lowerBound..<end, text: "") }
        if bytes[end...].starts(with: "//".utf8) { end = bytes[end...].firstIndex(of: 0x0a) ?? bytes.count }
        guard end < bytes.count, bytes[end] == 0x0a else {
            return TextReplacement(range: element.lowerBound..<end, text: "")
        }
        return TextReplacement(range: start..<end + 1, text: "")
    }

    private func lineStart(of offset: Int) -> Int {
        (bytes[..<offset].lastIndex(of: 0x0a).map { $0 + 1 }) ?? 0
    }

    private func isBlank(_ range: Range<Int>) -> Bool { bytes[range].allSatisfy { $0 == 0x20 || $0 == 0x09 } }

    private func skippingBlanks(from offset: Int) -> Int {
        bytes[offset...].firstIndex { $0 != 0x20 && $0 != 0x09 && $0 != 0x0d } ?? bytes.count
    }

    /// Returns true if there is a comma outside comments between `offset` and `end`.
    private func commaFollows(_ offset: Int, before end: Int) -> Bool {
        var rest = bytes[offset..<end]
        while let byte = rest.first {
            if byte == UInt8(ascii: ",") { return true }
            if rest.starts(with: "//".utf8) {
                rest = rest.drop { $0 != 0x0a }
            } else if rest.starts(with: "/*".utf8) {
                rest = rest.dropFirst(2)
                while !rest.isEmpty, !rest.starts(with: "*/".utf8) { rest.removeFirst() }
                rest = rest.dropFirst(2)
            } else {
                rest.removeFirst()
            }
        }
        return false
    }
}
