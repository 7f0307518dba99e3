import Model

/// The authenticated sender of an admin API request.
package struct AdminPrincipal: Equatable, Sendable {
    /// The name under which the client's changes appear in the history, the events and the log.
    package var author: String
    package var grant: AdminGrant

    package init(author: String, grant: AdminGrant) {
        self.author = author
        self.grant = grant
    }
}
