/// What a document cannot say about the gateway and the backend, and the user's decisions on its security.
package struct OpenAPIOptions: Sendable {
    /// The name of the part, which also starts those of its auth providers. Nil stands for the document's title.
    package var name: String?
    /// If this is empty, the document's servers give the hosts.
    package var hosts: [String] = []
    package var basePath: String?
    /// The name of an upstream or the address of a backend. Nil stands for the upstream with the part's name.
    package var upstream: String?
    package var policies: [String] = []
    /// The auth method of the gateway that checks a security scheme, by the scheme's name.
    package var authMethods: [String: String] = [:]
    /// The security schemes that the gateway leaves to the backend.
    package var backendSchemes: [String] = []
    package var backendChecksScopes: Bool = false
    package var forwardsPreflights: Bool = false

    package init() {}
}
