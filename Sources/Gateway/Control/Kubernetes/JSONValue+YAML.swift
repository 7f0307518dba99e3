import Model
import YAML

extension JSONValue {
    /// Reads the first document of a YAML or JSON text. Every scalar except null becomes a string.
    init(yaml bytes: [UInt8]) throws(KubernetesError) {
        do throws(YAMLError) {
            self = try YAMLParser(bytes).nextDocument().map(JSONValue.init(parsed:)) ?? .null
        } catch { throw KubernetesError("line \(error.line) \(error.problem)") }
    }

    /// Of the members that share a name, the last one is kept.
    private init(parsed value: JSON5Value) {
        switch value.content {
        case .null, .boolean, .number: self = .null
        case .string(let text): self = .string(text)
        case .array(let elements): self = .array(elements.map(Self.init(parsed:)))
        case .object(let members):
            self = .object(Dictionary(members.map { (Array($0.key.utf8), Self(parsed: $0.value)) }) { _, last in last })
        }
    }
}
