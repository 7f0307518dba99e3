/// The entries of the main file that a document's part refers to.
struct OpenAPIMainFile {
    /// The name of an upstream, or the address of a backend.
    let upstream: String
    private let providers: [OpenAPISecurity.Provider]
    private let options: OpenAPIOptions

    init(_ document: OpenAPIDocument, _ options: OpenAPIOptions) {
        upstream = options.upstream ?? document.name
        providers = document.security.providers
        self.options = options
    }

    /// The lines that the user has to add. Words in capitals stand for what a document cannot know.
    var additions: [String] {
        let missing: [Setting] = providers.compactMap { provider in
            provider.scheme.map { _ in Self.entry(for: provider, issuer: "ISSUER_URL", audience: "AUDIENCE") }
        }
        let keys: Members = [
            "upstreams": options.upstream == nil ? .list([upstreamEntry(backend: "HOST:PORT")]) : nil,
            "authProviders": missing.isEmpty ? nil : .list(missing),
        ]
        return keys.pairs.flatMap { key, value in
            "\(key): \(value.written(column: key.count + 8)),".split(separator: "\n").map(String.init)
        }
    }

    /// A main file that has all these entries, beside which the part can be validated.
    var sample: String {
        let file: Setting = [
            "listeners": .list([["name": "web", "port": 80]]),
            "upstreams": upstream.contains(":") ? nil : .list([upstreamEntry(backend: "192.0.2.1:80")]),
            "policies": .list(options.policies.map { name in ["name": .text(name)] }),
            "authProviders": .list(
                providers.map { provider in Self.entry(for: provider, issuer: "https://id.invalid", audience: "api") }),
            "routes": .list([["host": "main.invalid", "respond": ["status": 200]]]),
        ]
        return file.written()
    }

    private func upstreamEntry(backend: String) -> Setting { ["name": .text(upstream), "backends": .texts([backend])] }

    /// Backends that were written for the document expect the token, so it is forwarded.
    private static func entry(for provider: OpenAPISecurity.Provider, issuer: String, audience: String) -> Setting {
        if case .headerKey(let header) = provider.scheme {
            return ["name": .text(provider.name), "type": "key", "header": .text(header)]
        }
        let stated: String? = if case .token(let stated) = provider.scheme { stated } else { nil }
        return [
            "name": .text(provider.name), "type": "jwt", "issuer": .text(stated ?? issuer),
            "audiences": .texts([audience]), "groupsClaim": provider.hasScopes ? "scope" : nil, "forwardToken": true,
        ]
    }
}
