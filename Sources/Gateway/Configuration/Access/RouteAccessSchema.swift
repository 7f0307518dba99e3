extension Schema where Value == AuthMethod {
    /// The schema of an element of a route's `auth`: a built-in method or the name of an auth provider.
    static var authMethod: Schema {
        let noun = "\"key\", \"basic\" or the name of an auth provider"
        let word = Schema<String>.name
        return Schema(.scalar(noun, .text), write: { quoted($0.description) }) { node, reader in
            guard let method = word.read(node, &reader).map(AuthMethod.init) else { return nil }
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
        let noun = "a consumer name, \"group:NAME\" or \"PROVIDER/NAME\""
        return text(noun) { text throws(SchemaValueError) in
            let group = "group:"
            let name = text.hasPrefix(group) ? String(text.dropFirst(group.count)) : text
            // Consumer and group names that come from tokens can contain any characters.
            let parts = name.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let isFree = text.hasPrefix(group) || (parts.count == 2 && isName(String(parts[0])))
            guard isFree ? 1...400 ~= name.utf8.count : isName(name) else {
                throw SchemaValueError(wrong: "\(quoted(text)) is not a consumer or group", right: "use \(noun)")
            }
            return text
        }
    }
}
