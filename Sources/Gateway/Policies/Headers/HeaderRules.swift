/// The compiled form of `HeaderEdits`: the fields that a route removes, sets or adds.
struct HeaderRules {
    private struct Line {
        /// The field name, followed by a colon and a space.
        var name: UnsafeRawBufferPointer
        var value: CompiledTemplate
        /// Whether the field is specific to one response, like `Content-Type` or `Location`, and so is left out of
        /// local responses.
        var isOfContent: Bool
    }

    let replaced: FieldNameSet
    let addedNames: FieldNameSet
    private let lines: UnsafeBufferPointer<Line>
    /// All added lines, serialized in advance. It is empty if any value contains a variable.
    private let block: UnsafeRawBufferPointer
    /// Whether any added value refers to a request variable.
    let needsFacts: Bool

    init(_ changes: HeaderEdits, in memory: MemoryArena) {
        replaced = FieldNameSet(changes.remove + changes.set.map(\.name), in: memory)
        let added = changes.set + changes.add
        addedNames = FieldNameSet(added.map(\.name), in: memory)
        lines = memory.copy(
            added.map { field in
                Line(
                    name: memory.copy("\(field.name): "), value: CompiledTemplate(field.value, in: memory),
                    isOfContent: HeaderRules.namesOfContent.contains(field.name.lowercased()))
            })
        needsFacts = !lines.allSatisfy(\.value.isFixed)
        let texts = added.map { field in
            let value = field.value.pieces.map { part in
                switch part {
                case .text(let text): text
                case .variable: ""
                }
            }
            return "\(field.name): \(value.joined())\r\n"
        }
        block = needsFacts ? .empty : memory.copy(texts.joined())
    }

    private static let namesOfContent: Set = [
        "content-type", "content-encoding", "content-language", "content-disposition", "content-range", "etag",
        "last-modified", "accept-ranges", "location", "retry-after",
    ]

    /// Drops the fields that are removed or replaced, and writes the new field lines.
    func apply(
        to fields: borrowing FieldTable, count: Int, of source: UnsafeRawBufferPointer, _ facts: RequestVariables?,
        into output: inout HeadWriter
    ) {
        replaced.drop(from: fields, count: count, of: source)
        guard needsFacts else { return output.write(block) }
        for line in lines { write(line, facts, &output) }
    }

    /// Writes the added lines for a response that the gateway generates itself, except those that would misdescribe its
    /// content.
    func write(_ facts: RequestVariables?, ofOwnAnswerTo output: inout HeadWriter) {
        for line in lines where !line.isOfContent { write(line, facts, &output) }
    }

    private func write(_ line: Line, _ facts: RequestVariables?, _ output: inout HeadWriter) {
        output.write(line.name)
        line.value.write(facts, as: .plain, to: &output)
        output.write("\r\n")
    }
}
