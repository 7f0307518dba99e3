import HTTP
import Model

/// A `Template` in arena memory, which workers can expand without allocating.
struct CompiledTemplate {
    enum Part {
        case text(UnsafeRawBufferPointer)
        case variable(Template.Variable)
        case capture(key: UInt64, Template.Capture.Source)
    }

    let parts: UnsafeBufferPointer<Part>

    init(_ text: Template, in arena: MemoryArena) {
        parts = arena.copy(
            text.parts.map { part in
                switch part {
                case .text(let text): .text(arena.copy(text))
                case .variable(let variable): .variable(variable)
                case .capture(let capture): .capture(key: RequestCaptures.key(of: capture), capture.source)
                // Only `explain` compiles a configuration whose secrets are not resolved.
                case .secret(let name): .text(arena.copy(SecretText.reference(to: name)))
                }
            })
    }

    /// Whether the template contains no placeholders.
    var isConstant: Bool { parts.allSatisfy { if case .text = $0 { true } else { false } } }

    /// Expands the template into `output`, escaping the values of its placeholders.
    ///
    /// - Parameter variables: The values of the request. They may be nil only if the template has no placeholders.
    func write(_ variables: RequestVariables?, as escaping: EscapingContext, to output: inout HeadWriter) {
        for part in parts {
            switch part {
            case .text(let text): output.write(text)
            case .variable(let variable): variables?.write(variable, as: escaping, to: &output)
            case .capture(let key, _): output.write(variables?.captured(key) ?? .empty, as: escaping)
            }
        }
    }

    /// Expands the template as an absolute URL or a path; see `URLTemplateWriter`.
    func writeURL(_ variables: RequestVariables, to output: inout HeadWriter) {
        guard let first = parts.first else { return }
        var writer = URLTemplateWriter(startingWith: first, variables, &output)
        for part in parts { writer.write(part, to: &output) }
    }
}

extension RequestVariables {
    func write(_ variable: Template.Variable, as escaping: EscapingContext, to output: inout HeadWriter) {
        switch variable {
        case .host: output.write(host, as: escaping)
        case .port: output.write(decimal: UInt64(port))
        case .path: output.write(path, as: escaping)
        case .rest: output.write(rest, as: escaping)
        case .query:
            if hasQuery { output.write(.questionMark) }
            output.write(query, as: escaping)
        case .scheme: output.write(isSecure ? "https" : "http")
        case .client: output.write(client)
        // In a URL, these must stay a single path segment or query parameter.
        case .requestId: output.write(requestID, as: escaping == .url ? .queryParameter : escaping)
        case .consumer: output.write(consumer, as: escaping == .url ? .queryParameter : escaping)
        case .url:
            output.write(isSecure ? "https%3A%2F%2F" : "http%3A%2F%2F")
            output.write(authority, as: .queryParameter)
            output.write(path, as: .queryParameter)
            if hasQuery { output.write("%3F") }
            output.write(query, as: .queryParameter)
        }
    }
}
