import Posix

/// The cross-origin requests that a route allows (Fetch Standard, "CORS protocol").
package struct CORSPolicy: Hashable, Sendable {
    package enum Origins: Hashable, Sendable {
        case any
        case only([Origin])
    }

    /// An allowed origin, serialized as browsers send it: in lowercase and without the scheme's default port.
    package enum Origin: Hashable, Sendable {
        case exact(String)
        /// The text before and after the asterisk of a pattern, such as `https://*.example.org` or `http://localhost:*`.
        case wildcard(prefix: String, suffix: String)
    }

    package var origins: Origins
    /// The allowed methods, or nil to allow any method that a preflight asks for.
    package var methods: [String]?
    /// The allowed request headers, or nil to allow any headers that a preflight asks for.
    package var headers: [String]?
    /// The response headers that scripts may read in addition to the CORS-safelisted ones.
    package var exposedHeaders: [String]
    /// Whether cross-origin requests may include cookies and other credentials. This is never true if every origin is
    /// allowed.
    package var credentials: Bool
    /// The time for which browsers may cache a preflight response.
    package var maximumAge: Nanoseconds

    package init(
        origins: Origins = .any, methods: [String]? = nil, headers: [String]? = nil, exposedHeaders: [String] = [],
        credentials: Bool = false, maximumAge: Nanoseconds = CORSPolicy.defaultMaximumAge
    ) {
        self.origins = origins
        self.methods = methods
        self.headers = headers
        self.exposedHeaders = exposedHeaders
        self.credentials = credentials
        self.maximumAge = maximumAge
    }

    package static let defaultMaximumAge = Nanoseconds.seconds(600)
}

extension CORSPolicy {
    /// Returns whether the policy sets this header itself, and browsers reject a response that has it twice.
    package func isSoleSource(of header: String) -> Bool {
        let name = header.lowercased()
        return name == "access-control-allow-origin" || credentials && name == "access-control-allow-credentials"
    }
}
