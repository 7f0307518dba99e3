import HTTP
import Model

/// A configured FastCGI variable whose value has placeholders.
struct FastCGIParameterTemplate {
    private let name: UnsafeRawBufferPointer
    private let value: CompiledTemplate
    private let isQuery: Bool

    init?(_ parameter: FastCGISettings.Parameter, in arena: MemoryArena) {
        guard let template = parameter.template else { return nil }
        name = arena.copy(parameter.name)
        value = CompiledTemplate(template, in: arena)
        isQuery = parameter.name == "QUERY_STRING"
    }

    func write(_ variables: RequestVariables, to output: inout HeadWriter) {
        output.write(parameterOfLength: name.count, name: { $0.write(name) }, value: { writeValue(variables, to: &$0) })
    }

    private func writeValue(_ variables: RequestVariables, to output: inout HeadWriter) {
        let start: Int = output.end
        for part in value.parts {
            switch part {
            case .text(let text): output.write(text)
            case .variable(.path): write(path: variables.path, to: &output)
            case .variable(.rest): write(path: variables.rest, to: &output)
            case .variable(.query) where isQuery:
                if output.end > start, !variables.query.isEmpty { output.write("&") }
                output.write(variables.query)
            case .variable(let variable): variables.write(variable, as: .plain, to: &output)
            case .capture: preconditionFailure("a parameter with captures is literal")
            }
        }
    }

    /// The script decodes its query itself, and a path must not add parameters to it.
    private func write(path: UnsafeRawBufferPointer, to output: inout HeadWriter) {
        guard isQuery else { return Self.write(decoding: path, to: &output) }
        for byte in path {
            switch byte {
            case UInt8(ascii: "&"): output.write("%26")
            case UInt8(ascii: "+"): output.write("%2B")
            case _: output.write(byte)
            }
        }
    }

    /// CGI has decoded paths (RFC 3875 section 4.1.5). Control characters stay encoded, because a line break would add
    /// a setting to `PHP_VALUE`.
    private static func write(decoding path: UnsafeRawBufferPointer, to output: inout HeadWriter) {
        for byte in DecodedQueryComponent(path, plus: UInt8(ascii: "+")) {
            if byte < .space {
                withUnsafeBytes(of: byte) { output.write($0, as: .url) }
            } else {
                output.write(byte)
            }
        }
    }
}
