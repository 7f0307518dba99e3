/// Another server decides who may ask, as oauth2-proxy does.
package struct ForwardSettings: Equatable, Sendable {
    package var upstream: String
    /// Which is asked, perhaps with a query.
    package var path: String
    /// Fields of its answer that backends get. The first one names the consumer.
    package var copyHeaders: [String]
    /// Where browsers are sent that it does not let in; nil: they get 401.
    package var signIn: RequestText?

    package init(upstream: String, path: String = "/", copyHeaders: [String] = [], signIn: RequestText? = nil) {
        self.upstream = upstream
        self.path = path
        self.copyHeaders = copyHeaders
        self.signIn = signIn
    }
}
