import HTTP
import Model
import Posix

extension Schema where Value == AuthMethod {
    /// The schema of an element of a route's `auth`: a built-in method or the name of an auth provider.
    static var authMethod: Schema {
        let expected = "\"key\", \"basic\" or the name of an auth provider"
        let nameSchema = Schema<String>.name
        return Schema(.scalar(expected, .text), write: { quoted($0.description) }) { node, reader in
            guard let method = nameSchema.read(node, &reader).map(AuthMethod.init) else { return nil }
            if case .provider(let name) = method {
                reader.refer(to: name, in: "authProviders[].name", "auth provider", at: node.offset)
            }
            return method
        }
    }
}

extension Schema where Value == String {
    /// The schema of an element of a route's `consumers`: a consumer or a group of consumers.
    static var allowedConsumer: Schema {
        let expected = "a consumer name, \"group:NAME\" or \"PROVIDER/NAME\""
        return text(expected) { text throws(SchemaValueError) in
            let group = "group:"
            let name = text.hasPrefix(group) ? String(text.dropFirst(group.count)) : text
            // Consumer and group names that come from tokens can contain any characters.
            let parts = name.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let allowsAnyCharacters = text.hasPrefix(group) || (parts.count == 2 && isName(String(parts[0])))
            guard allowsAnyCharacters ? 1...400 ~= name.utf8.count : APIConsumers.isName(name) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a consumer or group", hint: "use \(expected)")
            }
            return text
        }.requiring(.third) { APIConsumers.isName($0) && !isName($0) }
    }
}
