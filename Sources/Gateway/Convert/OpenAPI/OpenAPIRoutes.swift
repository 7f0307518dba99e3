import Model

/// A route that serves an operation, or those of its requests that another operation matches too.
struct OpenAPIRoute {
    let operation: OpenAPIOperation
    var location: OpenAPILocation
    var access: OpenAPIAccess

    var isOverlap: Bool { location != operation.location }
}

/// The routes of a document's operations.
///
/// OpenAPI lets each tool choose between templates that match the same request, such as `/{kind}/me` and `/books/{id}`. The
/// backend may choose the other one, so such a request has to meet the security of both.
struct OpenAPIRoutes {
    private struct Key: Hashable {
        let method: String
        let location: OpenAPILocation
    }

    private static let conflictAdvice: String =
        "another operation with other credentials matches the same requests; give both the same security"

    private(set) var routes: [OpenAPIRoute] = []
    /// The methods of each path of the document.
    private(set) var methods: [OpenAPILocation: [String]] = [:]
    private var keys: Set<Key> = []
    private var index: OpenAPIPathIndex = OpenAPIPathIndex()

    init(_ document: OpenAPIDocument) throws(SourceError) {
        for location in document.emptyLocations { methods[location] = [] }
        for operation in document.operations { add(operation) }
        // Routes for overlaps are appended meanwhile, and can overlap further operations.
        var next: Int = 0
        while next < routes.count {
            try restrict(next)
            next += 1
        }
        for route in routes {
            guard case .refused(let advice) = route.access else { continue }
            if route.isOverlap {
                route.operation.source.report("requests that match another operation too get 403")
            } else {
                route.operation.source.fail("it gets 403: \(advice)")
            }
        }
        markSharedRoutes(of: document)
    }

    private mutating func add(_ operation: OpenAPIOperation) {
        if methods[operation.location] == nil { methods[operation.location] = [] }
        guard operation.method != "TRACE" else { return operation.source.report("the gateway refuses TRACE with 501") }
        index.add(operation)
        guard keys.insert(Key(method: operation.method, location: operation.location)).inserted else { return }
        methods[operation.location, default: []].append(operation.method)
        routes.append(OpenAPIRoute(operation: operation, location: operation.location, access: operation.access))
    }

    /// Makes a route as strict as the operations that it overlaps, or adds narrower routes that will be.
    private mutating func restrict(_ position: Int) throws(SourceError) {
        let route: OpenAPIRoute = routes[position]
        let own: OpenAPIOperation = route.operation
        for other in try index.securedOperations(overlapping: route)
        where !routes[position].access.satisfies(other.access) {
            guard sharesMethod(route, other) else { continue }
            if own.isMoreConcrete(than: other) {
                if own.access.isOpen, !own.location.path.segments.allSatisfy(\.isLiteral) {
                    own.source.report("it is open, and wins over a secured operation with a more general path")
                }
                continue
            }
            let path: OpenAPIPath = route.location.path.narrowed(to: other.location.path)
            let location: OpenAPILocation = OpenAPILocation(host: route.location.host, path: path)
            if location == route.location {
                let isStricter: Bool = other.access.satisfies(routes[position].access)
                routes[position].access = isStricter ? other.access : .refused(advice: Self.conflictAdvice)
                own.source.report("requests that match another operation too need that one's credentials")
            } else if methods[location] == nil, keys.insert(Key(method: own.method, location: location)).inserted {
                routes.append(OpenAPIRoute(operation: own, location: location, access: own.access))
            }
        }
        guard routes.count <= GatewayConfiguration.Limit.routes else {
            throw SourceError(own.source.line, OpenAPIPart.tooManyRoutes)
        }
    }

    private func sharesMethod(_ route: OpenAPIRoute, _ other: OpenAPIOperation) -> Bool {
        route.operation.method == other.method
            || servesHEAD(route.operation.method, at: route.location) && servesHEAD(other.method, at: other.location)
    }

    /// A route for GET also gets HEAD, unless the path has an operation for that.
    private func servesHEAD(_ method: String, at location: OpenAPILocation) -> Bool {
        method == "HEAD" || method == "GET" && methods[location]?.contains("HEAD") != true
    }

    /// Operations whose paths differ only in the names of parameters, or after a `?`, have the route of the first.
    private func markSharedRoutes(of document: OpenAPIDocument) {
        var owners: [Key: OpenAPIRoute] = [:]
        for route in routes { owners[Key(method: route.operation.method, location: route.location)] = route }
        for operation in document.operations {
            guard let owner = owners[Key(method: operation.method, location: operation.location)],
                owner.operation.source !== operation.source
            else { continue }
            operation.source.report("it matches the same requests as an earlier operation, and shares its route")
            if case .refused(let advice) = owner.access { operation.source.fail("it gets 403: \(advice)") }
        }
    }
}

extension OpenAPIOperation {
    /// Whether the path is that of an overlapping operation with some parameters filled in, and so is matched first.
    ///
    /// A backend may take `a.json` for a whole parameter, so `{name}.json` is not reason enough to be open.
    fileprivate func isMoreConcrete(than other: OpenAPIOperation) -> Bool {
        location != other.location
            && zip(location.path.segments, other.location.path.segments).allSatisfy { own, others in
                own == others || own.isLiteral || others.isWholeParameter && !access.isOpen
            }
    }
}
