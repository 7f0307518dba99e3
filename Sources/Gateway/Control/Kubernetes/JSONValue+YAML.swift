import CYAML
import Model

extension JSONValue {
    /// Reads the first document of a YAML or JSON text. Every scalar except null becomes a string.
    init(yaml bytes: [UInt8]) throws(KubernetesError) {
        self = try bytes.withUnsafeBufferPointer { bytes throws(KubernetesError) in
            guard let start = bytes.baseAddress, !bytes.isEmpty else { return .null }
            // LibYAML keeps pointers to the parser, so it needs a stable address.
            let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
            defer { parser.deallocate() }
            guard yaml_parser_initialize(parser) == 1 else { throw KubernetesError("out of memory") }
            defer { yaml_parser_delete(parser) }
            yaml_parser_set_input_string(parser, start, bytes.count)
            var converter = YAMLConverter()
            guard yaml_parser_load(parser, &converter.document) == 1 else {
                let problem = parser.pointee.problem.map { String(cString: $0) } ?? "out of memory"
                throw KubernetesError("line \(parser.pointee.problem_mark.line + 1) is not valid YAML: \(problem)")
            }
            defer { yaml_document_delete(&converter.document) }
            return try converter.value(of: 1, depth: 0)
        }
    }
}

private struct YAMLConverter {
    private static let maxDepth = 32
    private static let nullSpellings = ["", "~", "null", "Null", "NULL"]

    var document = yaml_document_t()
    /// Aliases can repeat a node any number of times, so the size of the text does not bound that of the result.
    private var remainingBytes = 16 << 20

    mutating func value(of index: Int32, depth: Int) throws(KubernetesError) -> JSONValue {
        guard let node = yaml_document_get_node(&document, index)?.pointee else { return .null }
        remainingBytes -= 64 + (node.type == YAML_SCALAR_NODE ? node.data.scalar.length : 0)
        guard depth < Self.maxDepth, remainingBytes > 0 else {
            throw KubernetesError("it is nested too deeply, or its aliases repeat too much")
        }
        if node.type == YAML_SEQUENCE_NODE {
            var elements: [JSONValue] = []
            let items = node.data.sequence.items
            for item in items.start..<items.top { elements.append(try value(of: item.pointee, depth: depth + 1)) }
            return .array(elements)
        }
        if node.type == YAML_MAPPING_NODE { return try mapping(node, depth: depth + 1) }
        let scalar = node.data.scalar
        let text = String(decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length), as: UTF8.self)
        return scalar.style == YAML_PLAIN_SCALAR_STYLE && Self.nullSpellings.contains(text) ? .null : .string(text)
    }

    private mutating func mapping(_ node: yaml_node_t, depth: Int) throws(KubernetesError) -> JSONValue {
        var members: [[UInt8]: JSONValue] = [:]
        let pairs = node.data.mapping.pairs
        for pair in pairs.start..<pairs.top {
            let key = try value(of: pair.pointee.key, depth: depth).string ?? ""
            let member = try value(of: pair.pointee.value, depth: depth)
            guard key == "<<" else {
                members[Array(key.utf8)] = member
                continue
            }
            for case .object(let merged) in member.elements + [member] { members.merge(merged) { own, _ in own } }
        }
        return .object(members)
    }
}
