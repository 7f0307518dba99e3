/// The settings for forward authentication, in which an external server such as oauth2-proxy allows or denies each
/// request.
package struct ForwardAuthSettings: Equatable, Sendable {
    package var upstream: String
    /// The path of the auth subrequest, optionally with a query.
    package var path: String
    /// The headers to copy from the auth server's response into the request to the backend. The value of the first one
    /// is taken as the name of the authenticated consumer.
    package var copyHeaders: [String]
    /// The URL to which unauthenticated browsers are redirected. If nil, they get 401.
    package var signIn: Template?
    /// The `Host` of the subrequest, or nil to send the client's.
    package var host: String?
    /// The header of the auth server's response that lists the consumer's groups.
    package var groupsHeader: String?
    /// The characters that separate the groups in `groupsHeader`, or nil for commas.
    package var groupSeparators: String?
    /// The headers to copy from the auth server's response into the response to the client.
    package var clientHeaders = standardClientHeaders

    package static let standardClientHeaders = ["Location", "Set-Cookie", "WWW-Authenticate", "Retry-After"]

    package init(upstream: String, path: String = "/", copyHeaders: [String] = [], signIn: Template? = nil) {
        self.upstream = upstream
        self.path = path
        self.copyHeaders = copyHeaders
        self.signIn = signIn
    }
}
