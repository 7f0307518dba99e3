import HTTP
import Model

/// Detects routes that their requests do not reach, which is almost certainly a mistake.
extension GatewayConfiguration {
    /// One route can hide thousands, whose warnings must leave room for those of other kinds.
    private static let maxUnreachableRouteWarnings: Int = 20

    package var unreachableRouteWarnings: [String] {
        let mayCollide = routes.contains {
            $0.priority != 0 || !BackendPathInterpretation(affectingPathsOf: $0).isEmpty
        }
        let finder = mayCollide ? StandaloneRouteMatcher(routes, rateLimits: rateLimits) : nil
        let warnings: [String] = routes.enumerated().compactMap { index, route in
            let problem =
                reasonForNoRequests(route).map { "gets no requests: \($0)" }
                ?? finder.flatMap { priorityWarning(of: route, $0) ?? rejectedPathWarning(of: index, $0) }
            return problem.map { "routes[\(index)] (\(route.label)) \($0)" }
        }
        return abridged(warnings, to: Self.maxUnreachableRouteWarnings, rest: "routes that requests do not reach")
    }

    private func priorityWarning(of route: Route, _ finder: StandaloneRouteMatcher) -> String? {
        hiddenPath(of: route, finder).map { path, winner in
            "gets no requests for \(path): routes[\(winner)] (\(routes[winner].label)) matches all of them and has "
                + "a higher priority"
        }
    }

    /// Returns one of the route's paths for which a route with a higher priority takes all requests.
    func hiddenPath(of route: Route, _ finder: StandaloneRouteMatcher) -> (path: String, winner: Int)? {
        for path in route.paths {
            let pattern = PathPattern(path)
            let url = "http://\(route.hosts[0].sample)\(pattern.sample)"
            guard let request = try? SyntheticRequest(method: "GET", url: url),
                let match = finder.find(request, listener: route.listeners.first ?? "")
            else { continue }
            let winner = routes[match.route]
            guard winner.priority > route.priority, winner.covers(pattern, of: route, with: match.path) else {
                continue
            }
            return (path, match.route)
        }
        return nil
    }

    /// Returns a warning if requests for the route's own path are rejected as ambiguous. That happens to an unprotected
    /// `/Docs` next to a protected `/docs`, because a backend may ignore case.
    private func rejectedPathWarning(of index: Int, _ finder: StandaloneRouteMatcher) -> String? {
        let route = routes[index]
        let host = route.hosts[0].sample
        let (method, listener) = (route.match.methods.first ?? "GET", route.listeners.first ?? "")
        for path in route.paths where PathPattern(path).parameters.isEmpty {
            guard let request = try? SyntheticRequest(method: method, url: "http://\(host)\(path)"),
                let match = finder.find(request, listener: listener), match.route == index,
                let conflict = match.conflict
            else { continue }
            return "refuses requests for \(path): \(conflict.description(among: routes))"
        }
        return nil
    }

    private func reasonForNoRequests(_ route: Route) -> String? {
        let routeListeners = listeners.filter { route.listeners.isEmpty || route.listeners.contains($0.name) }
        if routeListeners.allSatisfy({ $0.redirectTo != nil }) {
            return "\(routeListeners.map(\.name).joined(separator: " and ")) redirects all requests"
        }
        let unsupported: Set = ["CONNECT", "TRACE"]
        if !route.match.methods.isEmpty, unsupported.isSuperset(of: route.match.methods) {
            return "the gateway rejects \(route.match.methods.joined(separator: " and ")) with 501"
        }
        return route.reasonForUnmatchedExpression
    }
}

extension Route {
    var reasonForUnmatchedExpression: String? {
        if pathType == .exact, isCaseSensitive, let source = match.path,
            let pattern = try? LinearRegex(source),
            !paths.contains(where: {
                !PathPattern($0).parameters.isEmpty
                    || pattern.matches($0.normalizedPath)
            })
        {
            return "its path does not match \(source)"
        }
        if let source = match.path, let pattern = try? LinearRegex(source) {
            let starts = paths.map {
                isCaseSensitive ? String($0.prefix { $0 != "{" }).normalizedPath : "/"
            }
            if starts.allSatisfy({ pattern.example(startingWith: $0) == nil }) {
                return "\(source) must match the whole percent-encoded path, which starts with \(starts[0])"
            }
        }
        return nil
    }
}

extension String {
    var normalizedPath: String { String(decoding: PathNormalizer.normalizedForm(of: self), as: UTF8.self) }
}

extension PathPattern {
    /// The path with the name of each parameter as its value.
    var sample: String {
        var sample = self
        for (name, index) in parameters { sample.segments[index] = .literal(name) }
        return sample.description
    }
}

extension Route {
    /// Returns whether this route matches every request for a path of `other`, given that its path at `index`
    /// matches one.
    fileprivate func covers(_ path: PathPattern, of other: Route, with index: Int) -> Bool {
        match == .all && (hosts.contains(.any) || Set(hosts).isSuperset(of: other.hosts))
            && (listeners.isEmpty || !other.listeners.isEmpty && Set(listeners).isSuperset(of: other.listeners))
            && (pathType == .prefix || other.pathType == .exact)
            && zip(PathPattern(paths[index]).prefixSegments, path.segments).allSatisfy { own, others in
                own.parameterName != nil && own.regex == nil
                    || others.parameterName == nil && (other.isCaseSensitive || !isCaseSensitive)
            }
    }
}
