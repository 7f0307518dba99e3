import Posix

/// A change of one backend in the text of a gateway file, which leaves every other byte as the operator wrote it.
package enum BackendEdit: Sendable {
    /// Adds the backend if there is none, and gives it the weight if one is stated.
    case put(BackendKey, weight: Int?)
    case remove(BackendKey)

    package static let weights = 1...1000

    package enum Refusal: Error, Equatable, Sendable {
        case unknownUpstream(String, known: [String])
        case unknownBackend(BackendKey, known: [String])
        /// The text is no gateway file whose backends can be found.
        case unreadable
    }

    package var backend: BackendKey {
        switch self {
        case .put(let backend, _), .remove(let backend): backend
        }
    }

    /// The text with the change made; nil when it says so already. Whether the result is a good gateway file is for
    /// its reader to judge.
    package func applied(to source: String) throws(Refusal) -> String? {
        let text = BackendText(source)
        let list = try text.backends(of: backend.upstream)
        switch self {
        case .put(let backend, let weight):
            guard let present = list.elements.first(where: { $0.address == backend.address }) else {
                return text.bytes.replacing(text.addition(Self.text(of: backend.address, weight), to: list))
            }
            guard let weight, present.value["weight"]?.integer != weight else { return nil }
            let replacement =
                present.value.string == nil
                ? present.value.replacement(givingWeight: weight, behind: "address")
                : TextReplacement(range: present.value.range, text: Self.text(of: backend.address, weight))
            return text.bytes.replacing([replacement])
        case .remove(let backend):
            guard let present = list.elements.first(where: { $0.address == backend.address }) else {
                throw .unknownBackend(backend, known: list.elements.compactMap { $0.address?.description })
            }
            return text.bytes.replacing([text.removal(of: present.value.range)])
        }
    }

    private static func text(of address: SocketAddress, _ weight: Int?) -> String {
        "{ address: \"\(address)\"\(weight.map { ", weight: \($0)" } ?? "") }"
    }
}

/// The text of a gateway file and where the backends are in it.
private struct BackendText {
    struct List {
        var range: Range<Int>
        var elements: [Element]
    }

    struct Element {
        var value: JSON5Value
        var address: SocketAddress?
    }

    let bytes: [UInt8]

    init(_ source: String) { bytes = Array(source.utf8) }

    func backends(of upstream: String) throws(BackendEdit.Refusal) -> List {
        guard let root = try? JSON5Parser.parse(bytes), let upstreams = root["upstreams"]?.elements else {
            throw .unreadable
        }
        guard let found = upstreams.first(where: { $0["name"]?.string == upstream }) else {
            throw .unknownUpstream(upstream, known: upstreams.compactMap { $0["name"]?.string })
        }
        guard let list = found["backends"], let elements = list.elements else { throw .unreadable }
        return List(range: list.range, elements: try elements.map(Self.element))
    }

    private static func element(_ value: JSON5Value) throws(BackendEdit.Refusal) -> Element {
        guard let address = value.string ?? value["address"]?.string ?? value["service"]?.string else {
            throw .unreadable
        }
        return Element(value: value, address: SocketAddress(address))
    }

    /// At the end of the list: on a line of its own where the last element is on one.
    func addition(_ element: String, to list: List) -> [TextReplacement] {
        let end = list.range.upperBound - 1
        guard let last = list.elements.last else { return [TextReplacement(range: end..<end, text: element)] }
        let hasComma = commaFollows(last.value.range.upperBound, before: end)
        let indentation = last.value.range.lowerBound - lineStart(of: last.value.range.lowerBound)
        let closing = lineStart(of: end)
        guard isBlank(lineStart(of: last.value.range.lowerBound)..<last.value.range.lowerBound), isBlank(closing..<end),
            closing > last.value.range.upperBound
        else {
            let place = last.value.range.upperBound
            return [TextReplacement(range: place..<place, text: ", \(element)")]
        }
        let lead = String(
            decoding: bytes[(last.value.range.lowerBound - indentation)..<last.value.range.lowerBound], as: UTF8.self)
        let line = TextReplacement(range: closing..<closing, text: "\(lead)\(element),\n")
        let place = last.value.range.upperBound
        return hasComma ? [line] : [TextReplacement(range: place..<place, text: ","), line]
    }

    /// The element with its comma, and with its line where nothing else is on that but a comment.
    func removal(of element: Range<Int>) -> TextReplacement {
        let start = lineStart(of: element.lowerBound)
        let ownsStart = isBlank(start..<element.lowerBound)
        var end = skippingBlanks(from: element.upperBound)
        if end < bytes.count, bytes[end] == UInt8(ascii: ",") { end = skippingBlanks(from: end + 1) }
        guard ownsStart else { return TextReplacement(range: element.lowerBound..<end, text: "") }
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

    /// Whether a comma stands between an element and the end of its list, comments left out.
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
