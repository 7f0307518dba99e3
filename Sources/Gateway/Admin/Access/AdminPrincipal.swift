import Model

/// The authenticated sender of an admin API request.
package struct AdminPrincipal: Equatable, Sendable {
    /// The name under which the client's changes appear in the history, the events and the log.
    package var author: String
    package var grant: AdminGrant
    /// The name of the client's token, or nil if it has presented no named token.
    package var tokenName: String?

    package init(author: String, grant: AdminGrant, tokenName: String? = nil) {
        self.author = author
        self.grant = grant
        self.tokenName = tokenName
    }
}
