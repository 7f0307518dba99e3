import HTTP
import Model

/// A `Template` in arena memory, which workers can expand without allocating.
struct CompiledTemplate {
    private struct Part {
        var text: UnsafeRawBufferPointer
        var variable: Template.Variable?
    }

    private let parts: UnsafeBufferPointer<Part>

    init(_ text: Template, in arena: MemoryArena) {
        parts = arena.copy(
            text.parts.map { part in
                switch part {
                case .text(let text): Part(text: arena.copy(text), variable: nil)
                case .variable(let variable): Part(text: .empty, variable: variable)
                }
            })
    }

    /// Whether the template contains no variables.
    var isConstant: Bool { parts.allSatisfy { $0.variable == nil } }

    /// Expands the template into `output`, escaping the values of its variables.
    ///
    /// - Parameter variables: The values of the request. They may be nil only if the template has no variables.
    func write(_ variables: RequestVariables?, as escaping: EscapingContext, to output: inout HeadWriter) {
        for part in parts {
            if let variable = part.variable, let variables {
                write(variable, variables, escaping, &output)
            } else {
                output.write(part.text)
            }
        }
    }

    /// Expands the template as a redirect target. To prevent open redirects, a path never starts with two slashes,
    /// which would let the request choose the host.
    func writeRedirectURL(_ variables: RequestVariables, to output: inout HeadWriter) {
        guard let first = parts.first else { return }
        let isPath = first.variable.map { $0 == .path || $0 == .rest } ?? (first.text.first == .slash)
        guard isPath, first.text.count < 2 || first.text[1] != .slash else {
            return write(variables, as: .url, to: &output)
        }
        output.write(.slash)
        var hasPathContent = false
        for part in parts {
            switch part.variable {
            case .path where !hasPathContent: writePathStart(variables.path, &hasPathContent, &output)
            case .rest where !hasPathContent: writePathStart(variables.rest, &hasPathContent, &output)
            case .requestId where !hasPathContent: writePathStart(variables.requestID, &hasPathContent, &output)
            case .some(let variable):
                let end = output.end
                write(variable, variables, .url, &output)
                // A template variable may expand to nothing. The redirect path is then still empty, so leading slashes
                // must be stripped from the next part too.
                hasPathContent = hasPathContent || output.end > end
            case nil where !hasPathContent:
                let text = part.text.drop { $0 == .slash }
                output.write(UnsafeRawBufferPointer(rebasing: text))
                hasPathContent = !text.isEmpty
            case nil: output.write(part.text)
            }
        }
    }

    /// Writes `text` as the start of a redirect path without its leading slashes. The first slash has already been
    /// written, and a second one would make the URL name another host.
    private func writePathStart(
        _ text: UnsafeRawBufferPointer, _ hasPathContent: inout Bool, _ output: inout HeadWriter
    ) {
        let text = text.drop { $0 == .slash }
        output.write(UnsafeRawBufferPointer(rebasing: text), as: .url)
        hasPathContent = !text.isEmpty
    }

    private func write(
        _ variable: Template.Variable, _ variables: RequestVariables, _ escaping: EscapingContext,
        _ output: inout HeadWriter
    ) {
        switch variable {
        case .host: output.write(variables.host, as: escaping)
        case .path: output.write(variables.path, as: escaping)
        case .rest: output.write(variables.rest, as: escaping)
        case .query: writeQuery(variables, escaping, &output)
        case .scheme: output.write(variables.isSecure ? "https" : "http")
        case .client: output.write(variables.client)
        case .requestId: output.write(variables.requestID, as: escaping)
        // In a URL, escape the consumer's name so that it stays a single path segment or query parameter.
        case .consumer: output.write(variables.consumer, as: escaping == .url ? .queryParameter : escaping)
        case .url:
            output.write(variables.isSecure ? "https%3A%2F%2F" : "http%3A%2F%2F")
            output.write(variables.authority, as: .queryParameter)
            output.write(variables.path, as: .queryParameter)
            if variables.hasQuery {
                output.write("%3F")
                output.write(variables.query, as: .queryParameter)
            }
        }
    }

    private func writeQuery(_ variables: RequestVariables, _ escaping: EscapingContext, _ output: inout HeadWriter) {
        guard variables.hasQuery else { return }
        output.write(.questionMark)
        output.write(variables.query, as: escaping)
    }
}
