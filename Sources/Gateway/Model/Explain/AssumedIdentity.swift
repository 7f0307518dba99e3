/// The client that a hypothetical request has authenticated as, in place of a real credential.
package struct AssumedIdentity: Equatable, Sendable {
    /// Written as in a route's `consumers`: `NAME` for a stored consumer, or `PROVIDER/NAME`.
    package var consumer: String?
    /// If nil, the client has the groups of the stored consumer or of `claims`.
    package var groups: [String]?
    /// The claims of a token, as an object.
    package var claims: JSONValue?

    /// Returns nil if nothing is assumed.
    package init?(consumer: String?, groups: [String]?, claims: JSONValue?) {
        if consumer == nil, groups == nil, claims == nil { return nil }
        (self.consumer, self.groups, self.claims) = (consumer, groups, claims)
    }

    /// Returns nil unless the text is an object in JSON5.
    package static func claims(parsing text: String) -> JSONValue? {
        guard let root = try? JSON5Parser.parse(Array(text.utf8)), case .object = root.content else { return nil }
        return JSONValue(json5: root)
    }
}
