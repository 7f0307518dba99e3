/// What of all caches is to be forgotten.
package enum CachePurge: Equatable, Sendable {
    case all
    /// A path with all below it, of one host or of all.
    case path(String, host: String?)
    /// What has this tag in `Cache-Tag` or `Surrogate-Key`.
    case tag(String)

    package enum Limit {
        package static let pathBytes = 1024
        package static let tagBytes = 256
        /// Of what people are told.
        static let textBytes = 2 * pathBytes
    }

    package var description: String {
        switch self {
        case .all: "everything"
        case .path(let path, let host): (host ?? "") + path
        case .tag(let tag): "tag \(tag)"
        }
    }
}
