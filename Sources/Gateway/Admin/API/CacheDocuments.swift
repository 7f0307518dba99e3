import Model

/// The body of `POST /v1/cache/purge`. Exactly one of its properties must be set.
package struct CachePurgeDocument: Codable, Equatable, Sendable {
    /// The path to purge, including everything below it. A full URL limits the purge to its host, ignoring scheme and
    /// port.
    package var path: String?
    package var tag: String?
    package var all: Bool?

    package init(path: String? = nil, tag: String? = nil, all: Bool? = nil) {
        self.path = path
        self.tag = tag
        self.all = all
    }

    static let example = "{\"path\": \"/images\"}, {\"tag\": \"news\"} or {\"all\": true}"

    /// The purge that this document describes, or nil if the document is invalid.
    package var purge: CachePurgeSelector? {
        switch (path, tag, all) {
        case (let path?, nil, nil): CachePurgeSelector(path: path)
        case (nil, let tag?, nil): 1...CachePurgeSelector.Limit.tagBytes ~= tag.utf8.count ? .tag(tag) : nil
        case (nil, nil, true): .all
        case (_, _, _): nil
        }
    }
}

extension CachePurgeSelector {
    /// - Parameter text: A path such as `/images` or a URL such as `https://example.org/images`.
    fileprivate init?(path text: String) {
        var (path, host) = (text[...], String?.none)
        if let scheme = text.firstRange(of: "://") {
            let rest = text[scheme.upperBound...]
            let end = rest.firstIndex(of: "/") ?? rest.endIndex
            // Drop the port, because clients may address the same host on any port.
            host = String(rest[..<end].prefix { $0 != ":" }).lowercased()
            path = end == rest.endIndex ? "/" : rest[end...]
        }
        let trimmedPath = path.count > 1 && path.hasSuffix("/") ? path.dropLast() : path
        guard trimmedPath.hasPrefix("/"), host != "", text.utf8.count <= Limit.pathBytes, !trimmedPath.contains("?")
        else {
            return nil
        }
        self = .path(String(trimmedPath), host: host)
    }
}
