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
        let expected =
            "a consumer name, \"PROVIDER/NAME\", \"group:NAME\", \"PROVIDER/group:NAME\" or \"local-group:NAME\""
        return text(expected) { text throws(SchemaValueError) in
            guard isConsumerSelector(text) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a consumer or group", hint: "use \(expected)")
            }
            return text
        }
    }

    private static func isConsumerSelector(_ text: String) -> Bool {
        // Consumer and group names that come from tokens can contain any characters.
        let assertedBytes: ClosedRange<Int> = 1...400
        switch ConsumerSelector(text) {
        case .group(let name): return assertedBytes ~= name.utf8.count
        case .localGroup(let name): return isName(name)
        case .consumer, .providerGroup:
            let hasProvider = text.contains("/") && isName(ConsumerSelector.provider(of: text))
            return hasProvider ? assertedBytes ~= text.utf8.count : APIConsumers.isName(text)
        }
    }
}
