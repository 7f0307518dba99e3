/// Who may use a route.
enum OpenAPIAccess: Equatable {
    /// One way to pass: an auth method of the gateway, and whom it must identify.
    struct Credential: Hashable {
        let method: String
        /// An entry of `consumers`, or nil for everybody whom the method identifies.
        let consumer: String?
    }

    /// The document says nothing, so the main file's `routeDefaults` decide.
    case unstated
    case open
    /// Either all credentials name a consumer, or none does, because `consumers` holds for the whole route.
    case anyOf([Credential])
    /// The gateway cannot check what the document asks for. The advice says how to proceed.
    case refused(advice: String)

    var isOpen: Bool { self == .unstated || self == .open }

    /// Whether everybody whom this admits may also pass `other`.
    func satisfies(_ other: OpenAPIAccess) -> Bool {
        switch (self, other) {
        case (.refused, _), (_, .unstated), (_, .open): true
        case (.anyOf(let own), .anyOf(let accepted)):
            own.allSatisfy { credential in
                accepted.contains(credential) || accepted.contains(Credential(method: credential.method, consumer: nil))
            }
        case (.unstated, _), (.open, _), (.anyOf, .refused): false
        }
    }
}
