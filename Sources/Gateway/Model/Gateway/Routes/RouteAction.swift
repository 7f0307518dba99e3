/// How a route serves its requests: by proxying, redirecting, responding locally or serving files.
package enum RouteAction: Hashable, Sendable {
    /// Proxies the request to the upstream with this name.
    case upstream(String)
    /// Proxies the request to one of several upstreams by weight. A client stays with the same upstream until the
    /// weights change.
    case split([WeightedUpstream])
    case redirect(RouteRedirect)
    case respond(FixedRouteResponse)
    case files(RouteFiles)
}

package struct WeightedUpstream: Hashable, Sendable {
    package var upstream: String
    /// The upstream's relative share of a traffic split, 0…1000. At least one weight in a split is not 0.
    package var weight: Int

    package init(upstream: String, weight: Int) {
        self.upstream = upstream
        self.weight = weight
    }
}

package struct RouteRedirect: Hashable, Sendable {
    /// The redirect target: an absolute URL or a path.
    package var to: Template
    /// The redirect status: 301, 302, 303, 307 or 308.
    package var status: Int

    package init(to: Template, status: Int = RouteRedirect.defaultStatus) {
        self.to = to
        self.status = status
    }

    /// The default redirect status. With 307, the client preserves method and body and does not cache the redirect.
    package static let defaultStatus = 307
}

/// The local response that a route with `respond` sends without contacting a backend.
package struct FixedRouteResponse: Hashable, Sendable {
    package var status: Int
    /// The response body. If nil, an error status gets the gateway's built-in error page and any other status gets an
    /// empty body.
    package var body: Template?
    /// The `Content-Type` header of the route's fixed response.
    package var type: String

    package init(status: Int = 200, body: Template? = nil, type: String = FixedRouteResponse.defaultType) {
        self.status = status
        self.body = body
        self.type = type
    }

    package static let defaultType = "text/plain; charset=utf-8"
    /// The maximum size of a body template, including its placeholders.
    package static let maxBodyBytes = 65_536
}
