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

    package init(upstream: String, path: String = "/", copyHeaders: [String] = [], signIn: Template? = nil) {
        self.upstream = upstream
        self.path = path
        self.copyHeaders = copyHeaders
        self.signIn = signIn
    }
}
