import Posix

/// Selects the cached responses that a purge removes on all nodes.
package enum CachePurgeSelector: Equatable, Sendable {
    case all
    /// Purges a path and everything below it, for one host or, if `host` is nil, for all hosts.
    case path(String, host: String?)
    /// Purges exactly one path with its query, for one host or, if `host` is nil, for all hosts.
    case url(String, host: String?)
    /// Purges the responses that list this tag in `Cache-Tag` or `Surrogate-Key`.
    case tag(String)

    package enum Limit {
        package static let pathBytes = 1024
        package static let tagBytes = 256
        /// The maximum length of a cache purge's human-readable description in the cluster's journal of changes.
        package static let textBytes = 2 * pathBytes
    }

    package var requiredLevel: FeatureLevel {
        switch self {
        case .all, .path, .tag: .second
        case .url: .third
        }
    }

    package var description: String {
        switch self {
        case .all: "everything"
        case .path(let path, let host): (host ?? "") + path
        case .url(let target, let host): "exactly \(host ?? "")\(target)"
        case .tag(let tag): "tag \(tag)"
        }
    }
}
