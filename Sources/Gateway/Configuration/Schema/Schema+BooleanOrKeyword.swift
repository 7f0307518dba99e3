import HTTP
import Posix

extension Schema where Value: Equatable {
    /// Returns the schema of a key that takes true, false or one keyword.
    static func boolean(true on: Value, false off: Value, or keyword: String, meaning other: Value) -> Schema {
        let boolean: Schema<Bool> = .boolean
        // Alternative spellings such as "false" are those of the full form.
        let shape: SchemaShape = .shorthand(.scalar(quoted(keyword), .keywords([keyword])), full: boolean.shape)
        return Schema(shape, write: { $0 == other ? quoted(keyword) : "\($0 == on)" }) { node, reader in
            if node.string == keyword { return other }
            return boolean.read(node, &reader).map { isOn in isOn ? on : off }
        }
    }
}
