/// What a request said in a field by which its answer was chosen, RFC 9111 section 4.1.
package struct SelectingField: Equatable, Sendable {
    private enum Content: Equatable {
        case absent
        /// The values of all fields of the name.
        case text([UInt8])
        /// Of Accept-Encoding only what it comes to: browsers write it in many ways.
        case codings(UInt8)
    }

    /// In lower case.
    let name: [UInt8]
    private let content: Content

    /// - Parameter head: the request's, as it came.
    init(_ name: some Sequence<UInt8>, inHead head: UnsafeRawBufferPointer) {
        self.name = name.map(\.lowercased)
        let label = self.name + [.colon]
        var (text, isThere) = ([UInt8](), false)
        var preferences = CodingPreferences()
        label.withUnsafeBytes { label in
            for value in HeadLines.values(of: label, in: head) {
                let end = Scan.trimWhitespace(head.bytes, from: value.start, to: value.end)
                if isThere { text += SelectingField.separator }
                text += head[value.start..<end]
                isThere = true
                preferences.take(value, of: head)
            }
        }
        if self.name.elementsEqual("accept-encoding".utf8) {
            content = .codings(preferences.accepted)
        } else {
            content = isThere ? .text(text) : .absent
        }
    }

    /// Whether a request has a field that some backends read as this one, and others do not.
    static func isImitated(_ name: [UInt8], inHead head: UnsafeRawBufferPointer) -> Bool {
        HeadLines(head).contains { (line: ByteSlice) -> Bool in
            guard Int(line.count) > name.count, head[line.start + name.count] == UInt8.colon else { return false }
            let written = head[line.start..<line.start + name.count]
            if written.elementsEqual(name, by: { $0.lowercased == $1 }) { return false }
            return written.elementsEqual(name, by: { $0.inVariableName == $1.inVariableName })
        }
    }

    /// Of memory. Clients choose how long it is.
    var byteCount: Int {
        guard case .text(let text) = content else { return name.count + 64 }
        return name.count + text.capacity + 96
    }

    private static let separator = Array(", ".utf8)

    /// Whether another request says the same.
    func isSaid(
        by head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable
    ) -> Bool {
        switch content {
        case .codings(let accepted):
            var preferences = CodingPreferences()
            for index in 0..<head.fieldCount where isNamed(fields[index].name, source) {
                preferences.take(fields[index].value, of: source)
            }
            return preferences.accepted == accepted
        case .absent:
            for index in 0..<head.fieldCount where isNamed(fields[index].name, source) { return false }
            return true
        case .text(let text):
            var (position, isThere) = (0, false)
            for index in 0..<head.fieldCount where isNamed(fields[index].name, source) {
                if isThere, !Self.take(Self.separator, text, &position) { return false }
                guard Self.take(source[fields[index].value.range], text, &position) else { return false }
                isThere = true
            }
            return isThere && position == text.count
        }
    }

    private func isNamed(_ field: ByteSlice, _ source: UnsafeRawBufferPointer) -> Bool {
        guard field.count == name.count else { return false }
        return name.withUnsafeBytes { source.equals(field, $0) }
    }

    private static func take(_ part: some Collection<UInt8>, _ text: [UInt8], _ position: inout Int)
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
