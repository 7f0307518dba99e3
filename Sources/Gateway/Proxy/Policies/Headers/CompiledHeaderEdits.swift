import HTTP
import Model

/// The compiled form of `HeaderEdits`: the fields that a route removes, sets or adds.
struct CompiledHeaderEdits {
    private struct Line {
        /// The field name, followed by a colon and a space.
        var name: UnsafeRawBufferPointer
        var value: CompiledTemplate
        /// Whether the field is specific to one response, like `Content-Type` or `Location`, and so is left out of
        /// local responses.
        var describesContent: Bool
    }

    let droppedNames: FieldNameSet
    let addedNames: FieldNameSet
    private let lines: UnsafeBufferPointer<Line>
    /// All header lines that the route adds, serialized in advance. It is empty if any value contains a template
    /// variable.
    private let constantLines: UnsafeRawBufferPointer
    /// Whether the value of any header that the route adds refers to a request variable.
    let needsVariables: Bool

    init(_ changes: HeaderEdits, in arena: MemoryArena) {
        droppedNames = FieldNameSet(changes.remove + changes.set.map(\.name), in: arena)
        let added = changes.set + changes.add
        addedNames = FieldNameSet(added.map(\.name), in: arena)
        lines = arena.copy(
            added.map { field in
                Line(
                    name: arena.copy("\(field.name): "), value: CompiledTemplate(field.value, in: arena),
                    describesContent: CompiledHeaderEdits.contentFieldNames.contains(field.name.lowercased()))
            })
        needsVariables = !lines.allSatisfy(\.value.isConstant)
        let texts = added.map { field in
            let value = field.value.parts.map { part in
                switch part {
                case .text(let text): text
                case .variable: ""
                }
            }
            return "\(field.name): \(value.joined())\r\n"
        }
        constantLines = needsVariables ? .empty : arena.copy(texts.joined())
    }

    private static let contentFieldNames: Set = [
        "content-type", "content-encoding", "content-language", "content-disposition", "content-range", "etag",
        "last-modified", "accept-ranges", "location", "retry-after",
    ]

    /// Drops the fields that are removed or replaced, and writes the new field lines.
    func apply(
        to fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer,
        _ variables: RequestVariables?,
        into output: inout HeadWriter
    ) {
        droppedNames.drop(from: fields, count: count, of: source)
        guard needsVariables else { return output.write(constantLines) }
        for line in lines { write(line, variables, &output) }
    }

    /// Writes the header lines that the route adds to a response that the gateway generates itself, except those that
    /// would misdescribe its content.
    func write(_ variables: RequestVariables?, toLocalResponse output: inout HeadWriter) {
        for line in lines where !line.describesContent { write(line, variables, &output) }
    }

    private func write(_ line: Line, _ variables: RequestVariables?, _ output: inout HeadWriter) {
        output.write(line.name)
        line.value.write(variables, as: .plain, to: &output)
        output.write("\r\n")
    }
}
