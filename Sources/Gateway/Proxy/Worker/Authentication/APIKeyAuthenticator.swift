import HTTP

/// Authenticates requests by a consumer's API key.
enum APIKeyAuthenticator {
    static func authenticate(_ context: AuthenticationContext, _ fields: borrowing HeaderFieldTable)
        -> AuthenticationResult
    {
        let consumer = context.access.pointee.consumeAPIKey(
            of: context.parsed.head, context.parsed.bytes, fields, among: context.consumers)
        return consumer.map { .consumer($0) } ?? .notApplicable
    }
}
