/// A `Template` in arena memory, which workers can expand without allocating.
struct CompiledTemplate {
    private struct Part {
        var text: UnsafeRawBufferPointer
        var variable: Template.Variable?
    }

    private let parts: UnsafeBufferPointer<Part>

    init(_ text: Template, in memory: MemoryArena) {
        parts = memory.copy(
            text.pieces.map { part in
                switch part {
                case .text(let text): Part(text: memory.copy(text), variable: nil)
                case .variable(let variable): Part(text: .empty, variable: variable)
                }
            })
    }

    /// Whether the template contains no variables.
    var isFixed: Bool { parts.allSatisfy { $0.variable == nil } }

    /// - Parameter variables: The values of the request. They may be nil only if the template is constant.
    func write(_ facts: RequestVariables?, as form: EscapingContext, to output: inout HeadWriter) {
        for part in parts {
            if let variable = part.variable, let facts {
                write(variable, facts, form, &output)
            } else {
                output.write(part.text)
            }
        }
    }

    /// Expands the template as a redirect target. To prevent open redirects, a path never starts with two slashes,
    /// which would let the request choose the host.
    func writeAddress(_ facts: RequestVariables, to output: inout HeadWriter) {
        guard let first = parts.first else { return }
        let isPath = first.variable.map { $0 == .path || $0 == .rest } ?? (first.text.first == .slash)
        guard isPath, first.text.count < 2 || first.text[1] != .slash else {
            return write(facts, as: .address, to: &output)
        }
        output.write(.slash)
        var isBegun = false
        for part in parts {
            switch part.variable {
            case .path where !isBegun: writeBegin(facts.path, &isBegun, &output)
            case .rest where !isBegun: writeBegin(facts.rest, &isBegun, &output)
            case .requestId where !isBegun: writeBegin(facts.requestID, &isBegun, &output)
            case .some(let variable):
                let end = output.end
                write(variable, facts, .address, &output)
                // The variable may expand to nothing, in which case leading slashes must still be stripped from the
                // next part.
                isBegun = isBegun || output.end > end
            case nil where !isBegun:
                let text = part.text.drop { $0 == .slash }
                output.write(UnsafeRawBufferPointer(rebasing: text))
                isBegun = !text.isEmpty
            case nil: output.write(part.text)
            }
        }
    }

    /// Writes `text` without its leading slashes, because the path's first slash has already been written.
    private func writeBegin(_ text: UnsafeRawBufferPointer, _ isBegun: inout Bool, _ output: inout HeadWriter) {
        let text = text.drop { $0 == .slash }
        output.write(UnsafeRawBufferPointer(rebasing: text), as: .address)
        isBegun = !text.isEmpty
    }

    private func write(
        _ variable: Template.Variable, _ facts: RequestVariables, _ form: EscapingContext, _ output: inout HeadWriter
    ) {
        switch variable {
        case .host: output.write(facts.host, as: form)
        case .path: output.write(facts.path, as: form)
        case .rest: output.write(facts.rest, as: form)
        case .query: writeQuery(facts, form, &output)
        case .scheme: output.write(facts.isSecure ? "https" : "http")
        case .client: output.write(facts.client)
        case .requestId: output.write(facts.requestID, as: form)
        // In a URL, escape the consumer's name so that it stays a single path segment or query parameter.
        case .consumer: output.write(facts.consumer, as: form == .address ? .parameter : form)
        case .url:
            output.write(facts.isSecure ? "https%3A%2F%2F" : "http%3A%2F%2F")
            output.write(facts.authority, as: .parameter)
            output.write(facts.path, as: .parameter)
            if facts.hasQuery {
                output.write("%3F")
                output.write(facts.query, as: .parameter)
            }
        }
    }

    private func writeQuery(_ facts: RequestVariables, _ form: EscapingContext, _ output: inout HeadWriter) {
        guard facts.hasQuery else { return }
        output.write(.questionMark)
        output.write(facts.query, as: form)
    }
}
