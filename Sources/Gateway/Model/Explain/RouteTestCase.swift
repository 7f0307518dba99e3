/// A request, and what the gateway must do with it, for `gwnode test`.
package struct RouteTestCase: Equatable, Sendable {
    /// A header with the values of all its lines, in order. It has none if it must be absent.
    package struct Header: Equatable, Sendable {
        package var name: String
        package var values: [String]

        package init(name: String, values: [String]) { (self.name, self.values) = (name, values) }
    }

    package enum Expectation: Equatable, Sendable {
        /// The label of the route, or nil if no route may match.
        case route(String?)
        /// The status of the gateway's own response, or nil if the gateway must let the request pass.
        case status(Int?)
        /// The upstreams that can get the request.
        case upstreams([String])
        /// The path and query that the backend gets.
        case path(String)
        case requestHeader(Header)
        case responseHeader(Header)
    }

    package var name: String
    /// The line on which the case starts in its file.
    package var line: Int
    package var request: RequestToExplain
    /// Whether the case gives the client's address, so that a split by address may depend on it.
    package var namesClient: Bool
    /// The list is never empty.
    package var expectations: [Expectation]

    package init(name: String, line: Int, request: RequestToExplain, namesClient: Bool, expectations: [Expectation]) {
        self.name = name
        self.line = line
        self.request = request
        self.namesClient = namesClient
        self.expectations = expectations
    }
}
