import HTTP
import Model

/// The compiled form of `HeaderEdits`: the fields that a route removes, sets or adds.
struct CompiledHeaderEdits {
    private struct Line {
        /// The field name, followed by a colon and a space.
        var name: UnsafeRawBufferPointer
        var value: CompiledTemplate
        var syntax: ValueSyntax
    }

    /// The structure of a header's value, which placeholders must not be able to change.
    private enum ValueSyntax {
        case plain, setCookie, url

        init(_ line: HeaderLine) {
            let startsWithKnownOrigin =
                switch line.value.parts.first {
                case .text(let text): !text.hasPrefix("//")
                case .variable: true
                case .capture, .secret, nil: false
                }
            switch line.name.lowercased() {
            case "set-cookie": self = .setCookie
            case "location" where startsWithKnownOrigin: self = .url
            default: self = .plain
            }
        }
    }

    let droppedNames: FieldNameSet
    let addedNames: FieldNameSet
    let keptNames: UnsafeBufferPointer<UnsafeRawBufferPointer>
    private(set) var replacedFields: ReplacedForwardingFields
    private let lines: UnsafeBufferPointer<Line>
    /// All header lines that the route adds, serialized in advance. It is empty if any value contains a template
    /// variable.
    private let constantLines: UnsafeRawBufferPointer
    /// Whether the value of any header that the route adds refers to a request variable.
    let needsVariables: Bool

    init(_ changes: HeaderEdits, in arena: MemoryArena) {
        droppedNames = FieldNameSet(
            changes.remove + changes.set.map(\.name), prefixes: changes.removedPrefixes, in: arena)
        addedNames = FieldNameSet(changes.lines.map(\.name), in: arena)
        keptNames = arena.copy(changes.keep.map { arena.copy($0) })
        replacedFields = changes.set.reduce([]) { $0.union(ReplacedForwardingFields(named: $1.name)) }
        lines = arena.copy(
            changes.lines.map {
                Line(
                    name: arena.copy("\($0.name): "), value: CompiledTemplate($0.value, in: arena),
                    syntax: ValueSyntax($0))
            })
        needsVariables = !lines.allSatisfy(\.value.isConstant)
        let texts = changes.lines.map { "\($0.name): \($0.value.texts.joined())\r\n" }
        constantLines = needsVariables ? .empty : arena.copy(texts.joined())
        if affects(ForwardingFieldsWriter.portField.buffer) { replacedFields.insert(.port) }
    }

    /// Returns whether a field with this name is removed, set or added.
    func affects(_ name: UnsafeRawBufferPointer) -> Bool {
        let range = HeadByteRange(offset: 0, count: name.count)
        return droppedNames.contains(range, of: name) || addedNames.contains(range, of: name)
    }

    /// Drops the fields that are removed or replaced, and writes the new field lines.
    func apply(
        to fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer,
        _ variables: RequestVariables?,
        into output: inout HeadWriter
    ) {
        droppedNames.drop(from: fields, count: count, of: source)
        write(variables, to: &output)
    }

    func write(_ variables: RequestVariables?, to output: inout HeadWriter) {
        guard needsVariables else { return output.write(constantLines) }
        for line in lines {
            output.write(line.name)
            switch line.syntax {
            case .plain: line.value.write(variables, as: .plain, to: &output)
            case .setCookie: line.value.write(variables, as: .setCookie, to: &output)
            case .url: if let variables { line.value.writeURL(variables, to: &output) }
            }
            output.write("\r\n")
        }
    }
}
