import CYAML
import Model

/// Reads the documents of a YAML text. Every scalar except null becomes a string, and offsets are line numbers.
///
/// LibYAML's own loader has no limits, and takes quadratic time for deep nesting and for anchors, so this uses its events.
package final class YAMLParser {
    /// Aliases can repeat a value any number of times, so the size of the text does not bound that of the result.
    static let maxValues: Int = 5_000_000
    private static let bytesPerValue: Int = 64
    private static let maxTagDirectives: Int = 100
    private static let nullSpellings: Set<String> = ["", "~", "null", "Null", "NULL"]

    private enum Event {
        case documentStart, end
        case scalar(String, isPlain: Bool, anchor: String?)
        case sequenceStart(anchor: String?)
        case mappingStart(anchor: String?)
        case alias(String)
    }

    private struct Node {
        var value: JSON5Value
        /// The number of levels below this one.
        var height: Int = 0
    }

    /// LibYAML keeps pointers to the parser and the text, so both need stable addresses.
    private let parser: UnsafeMutablePointer<yaml_parser_t> = .allocate(capacity: 1)
    private let text: UnsafeMutableBufferPointer<UInt8>
    private var anchors: [String: (node: Node, valueCount: Int)] = [:]
    private var valueCount: Int = 0
    /// The line of the latest event.
    private var line: Int = 1

    package init(_ bytes: [UInt8]) throws(YAMLError) {
        text = .allocate(capacity: max(bytes.count, 1))
        text.initialize(repeating: 0)
        _ = text.update(fromContentsOf: bytes)
        guard yaml_parser_initialize(parser) == 1, let start = text.baseAddress else {
            throw error("does not fit into memory")
        }
        yaml_parser_set_input_string(parser, start, bytes.count)
        // LibYAML compares each directive with all earlier ones before it yields an event.
        guard Self.tagDirectiveCount(in: bytes) <= Self.maxTagDirectives else {
            throw error("starts a text with more than \(Self.maxTagDirectives) %TAG directives")
        }
        _ = try nextEvent()
    }

    deinit {
        yaml_parser_delete(parser)
        parser.deallocate()
        text.deallocate()
    }

    /// Returns nil after the last document. Mappings keep repeated keys, so that the caller decides on them.
    package func nextDocument() throws(YAMLError) -> JSON5Value? {
        guard case .documentStart = try nextEvent() else { return nil }
        anchors = [:]
        let root: Node? = try node(startingWith: nextEvent(), depth: 0)
        _ = try nextEvent()
        return root?.value
    }

    /// Returns nil at the end of a sequence or mapping.
    private func node(startingWith event: Event, depth: Int) throws(YAMLError) -> Node? {
        let (firstLine, countBefore): (Int, Int) = (line, valueCount)
        let content: JSON5Value.Content
        let anchor: String?
        var height: Int = 0
        switch event {
        case .documentStart, .end: return nil
        case .alias(let name): return try node(named: name, depth: depth)
        case .scalar(let text, let isPlain, let name):
            try count(values: 1 + text.utf8.count / Self.bytesPerValue, depth: depth)
            (content, anchor) = (isPlain && Self.nullSpellings.contains(text) ? .null : .string(text), name)
        case .sequenceStart(let name):
            try begin(anchor: name, depth: depth)
            (content, anchor) = (.array(try elements(depth: depth + 1, height: &height)), name)
        case .mappingStart(let name):
            try begin(anchor: name, depth: depth)
            (content, anchor) = (.object(try members(depth: depth + 1, height: &height)), name)
        }
        let node: Node = Node(value: JSON5Value(content: content, offset: firstLine, end: line), height: height)
        if let anchor { anchors[anchor] = (node, valueCount - countBefore) }
        return node
    }

    /// An anchor has no value while its collection is open, so that an alias cannot form a cycle.
    private func begin(anchor: String?, depth: Int) throws(YAMLError) {
        try count(values: 1, depth: depth)
        if let anchor { anchors[anchor] = nil }
    }

    private func node(named anchor: String, depth: Int) throws(YAMLError) -> Node {
        guard let (node, values) = anchors[anchor] else {
            throw error("has an alias without an earlier anchor, or within the value that it names")
        }
        try count(values: values, depth: depth + node.height)
        return node
    }

    private func elements(depth: Int, height: inout Int) throws(YAMLError) -> [JSON5Value] {
        var elements: [JSON5Value] = []
        while let element = try node(startingWith: nextEvent(), depth: depth) {
            elements.append(element.value)
            height = max(height, element.height + 1)
        }
        return elements
    }

    private func members(depth: Int, height: inout Int) throws(YAMLError) -> [JSON5Member] {
        var members: [JSON5Member] = []
        var merged: JSON5Value?
        while true {
            let keyEvent: Event = try nextEvent()
            let keyLine: Int = line
            guard let key = try node(startingWith: keyEvent, depth: depth),
                let value = try node(startingWith: nextEvent(), depth: depth)
            else { break }
            height = max(height, value.height + 1)
            if case .scalar("<<", isPlain: true, _) = keyEvent {
                guard merged == nil else { throw YAMLError(line: keyLine, problem: "repeats <<; give it one list") }
                merged = value.value
                continue
            }
            let name: String = if case .string(let text) = key.value.content { text } else { "" }
            var member: JSON5Member = JSON5Member(implied: name, value.value)
            member.keyOffset = keyLine
            members.append(member)
        }
        guard let merged else { return members }
        return try merge(merged, into: members)
    }

    /// A mapping's own keys win over merged ones, and those of an earlier mapping over those of a later one.
    private func merge(_ merged: JSON5Value, into own: [JSON5Member]) throws(YAMLError) -> [JSON5Member] {
        var members: [JSON5Member] = own
        var keys: Set<String> = Set(own.map(\.key))
        let sources: [JSON5Value] = if case .array(let elements) = merged.content { elements } else { [merged] }
        for source in sources {
            guard case .object(let more) = source.content else {
                throw YAMLError(line: source.offset, problem: "has no mapping, but << merges it")
            }
            members += more.filter { member in !keys.contains(member.key) }
            keys.formUnion(more.map(\.key))
        }
        return members
    }

    private func count(values: Int, depth: Int) throws(YAMLError) {
        valueCount += values
        guard depth < JSON5Parser.Limit.depth else {
            throw error("is nested deeper than \(JSON5Parser.Limit.depth) levels")
        }
        guard valueCount <= Self.maxValues else {
            throw error("exceeds the limit of \(Self.maxValues) values, counting what aliases repeat")
        }
    }

    private func nextEvent() throws(YAMLError) -> Event {
        var event: yaml_event_t = yaml_event_t()
        guard yaml_parser_parse(parser, &event) == 1 else { throw syntaxError }
        defer { yaml_event_delete(&event) }
        line = event.start_mark.line + 1
        func name(_ anchor: UnsafeMutablePointer<yaml_char_t>?) -> String? { anchor.map { String(cString: $0) } }
        switch event.type {
        case YAML_DOCUMENT_START_EVENT: return .documentStart
        case YAML_SEQUENCE_START_EVENT: return .sequenceStart(anchor: name(event.data.sequence_start.anchor))
        case YAML_MAPPING_START_EVENT: return .mappingStart(anchor: name(event.data.mapping_start.anchor))
        case YAML_ALIAS_EVENT: return .alias(name(event.data.alias.anchor) ?? "")
        case YAML_SCALAR_EVENT:
            let bytes: UnsafeBufferPointer<UInt8> = UnsafeBufferPointer(
                start: event.data.scalar.value, count: event.data.scalar.length)
            return .scalar(
                String(decoding: bytes, as: UTF8.self), isPlain: event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE,
                anchor: name(event.data.scalar.anchor))
        default: return .end
        }
    }

    private var syntaxError: YAMLError {
        let problem: String = parser.pointee.problem.map { String(cString: $0) } ?? "out of memory"
        guard parser.pointee.error == YAML_READER_ERROR else {
            let line: Int = parser.pointee.problem_mark.line + 1
            let hint: String = isIndentedWithTab(line) ? "; indent with spaces, not with tabs" : ""
            return YAMLError(line: line, problem: "is not valid YAML: \(problem)\(hint)")
        }
        let lineFeeds: Int = text.prefix(parser.pointee.problem_offset).count { $0 == UInt8(ascii: "\n") }
        return YAMLError(line: lineFeeds + 1, problem: "is not printable text in UTF-8: \(problem)")
    }

    private func isIndentedWithTab(_ line: Int) -> Bool {
        var lineFeeds: Int = 0
        let rest: Slice<UnsafeMutableBufferPointer<UInt8>> = text.drop { byte in
            defer { if byte == UInt8(ascii: "\n") { lineFeeds += 1 } }
            return lineFeeds < line - 1
        }
        return rest.first { byte in byte != UInt8(ascii: " ") } == UInt8(ascii: "\t")
    }

    private func error(_ problem: String) -> YAMLError { YAMLError(line: line, problem: problem) }

    private static func tagDirectiveCount(in bytes: [UInt8]) -> Int {
        bytes.indices.count { index in bytes[index] == UInt8(ascii: "%") && bytes[index...].starts(with: "%TAG".utf8) }
    }
}
