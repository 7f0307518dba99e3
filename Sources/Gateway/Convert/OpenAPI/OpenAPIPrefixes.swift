/// Finds the prefixes that belong to an API, so that its part claims no more of a host than those.
struct OpenAPIPrefixes {
    private var basePaths: [OpenAPILocation] = []
    private var withoutBasePath: [OpenAPILocation] = []

    /// The base paths, and for other paths with the same first segment, the directory that they share.
    var all: [OpenAPILocation] {
        let groups: [[OpenAPILocation]] = withoutBasePath.grouped { location in location.prefix(1) }
        return (basePaths + groups.map(Self.sharedPrefix)).distinct
    }

    /// - Parameter baseDepth: The number of segments that come from the server's URL.
    mutating func add(_ location: OpenAPILocation, baseDepth: Int) {
        if baseDepth > 0 {
            basePaths.append(location.prefix(baseDepth))
        } else if location.path.segments[0].texts != [""] {
            withoutBasePath.append(location)
        }
    }

    private static func sharedPrefix(of group: [OpenAPILocation]) -> OpenAPILocation {
        let first: [OpenAPIPath.Segment] = group[0].path.segments
        let depths: [Int] = group.map { location in
            zip(first, location.path.segments.dropLast()).prefix { one, other in one == other && one.isLiteral }.count
        }
        return group[0].prefix(max(1, depths.min() ?? 1))
    }
}

extension OpenAPILocation {
    fileprivate func prefix(_ count: Int) -> OpenAPILocation { OpenAPILocation(host: host, path: path.prefix(count)) }
}
