/// The changes that a route makes to the path and host of a request before proxying it.
package struct RouteRewrite: Hashable, Sendable {
    /// The changes to the backend's cookies.
    package struct Cookies: Hashable, Sendable {
        /// Whether their paths and domains are translated back.
        package var areTranslated: Bool
        package var addsSecure: Bool
        package var addsHTTPOnly: Bool

        package init(areTranslated: Bool = true, addsSecure: Bool = false, addsHTTPOnly: Bool = false) {
            self.areTranslated = areTranslated
            self.addsSecure = addsSecure
            self.addsHTTPOnly = addsHTTPOnly
        }
    }

    /// The URLs in response headers that are translated back.
    package enum Locations: Sendable {
        case off
        /// Only absolute URLs that name the backend.
        case backend
        case all
    }

    /// The replacement for the route's path prefix, in whole segments. With the route `/api` and the prefix `/`,
    /// `/api/users` becomes `/users` and `/api` becomes `/`.
    package var prefix: Template?
    /// The replacement for the whole path, optionally with a query. It is never set together with `prefix`.
    package var path: Template?
    /// The `Host` header to send to backends, optionally with a port.
    package var host: String?
    /// If nil, all are translated if the path or host is rewritten.
    package var locations: Locations?
    package var cookies: Cookies

    package init(
        prefix: Template? = nil, path: Template? = nil, host: String? = nil, locations: Locations? = nil,
        cookies: Cookies = Cookies()
    ) {
        self.prefix = prefix
        self.path = path
        self.host = host
        self.locations = locations
        self.cookies = cookies
    }

    package static let none = RouteRewrite()

    package var changesRequests: Bool { prefix != nil || path != nil || host != nil }
}
