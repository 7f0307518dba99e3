extension GatewayConfiguration {
    /// Fills in every `SecretText` and `DerivedKey`. A setting that has one needs a line here.
    package mutating func resolveSecrets(with resolver: inout SecretResolver) {
        for (position, file) in routesByFile.enumerated() where file.refersToSecrets {
            var routes = file.routes
            for index in routes.indices where routes[index].refersToSecrets {
                routes[index].resolveSecrets(with: &resolver)
            }
            routesByFile[position] = RoutesOfFile(file.name, routes)
        }
        notifications.resolveSecrets(with: &resolver)
        traceExport?.resolveSecrets(with: &resolver)
        for index in authProviders.indices where authProviders[index].oidc != nil {
            authProviders[index].resolveSecrets(with: &resolver)
        }
        for index in listeners.indices where listeners[index].tls?.acme?.dns != nil {
            listeners[index].tls?.acme?.dns?.resolveSecrets(with: &resolver)
        }
        for index in upstreams.indices {
            upstreams[index].health?.resolveSecrets(with: &resolver)
            for position in upstreams[index].fastCGI.parameters.indices {
                resolver.resolve(&upstreams[index].fastCGI.parameters[position].value)
            }
            guard var text = upstreams[index].sticky?.secretReference else { continue }
            resolver.resolve(&text)
            upstreams[index].sticky?.secret = text.value
        }
    }

    /// The names of the secrets that the configuration uses.
    package var secretNames: Set<String> {
        var (configuration, resolver) = (self, SecretResolver { _ in nil })
        configuration.resolveSecrets(with: &resolver)
        return resolver.names
    }

    /// The names of the certificates from `gwnode certificates add` that the listeners use.
    package var storedCertificateNames: Set<String> {
        Set(listeners.flatMap { $0.tls?.storedCertificates.map(\.name) ?? [] })
    }
}

extension Route {
    /// The query parameters whose values must not be recorded.
    package var hiddenQuery: [String] {
        behavior.hiddenQuery + match.query.compactMap { if case .secret = $0.test { $0.name } else { nil } }
    }

    var refersToSecrets: Bool {
        behavior.requestHeaders.refersToSecrets
            || match != .all
                && (match.headers + match.query + match.cookies).contains {
                    if case .secret = $0.test { true } else { false }
                }
    }

    fileprivate mutating func resolveSecrets(with resolver: inout SecretResolver) {
        for conditions in [\RouteMatchConditions.headers, \.query, \.cookies] {
            for index in match[keyPath: conditions].indices {
                guard case .secret(var text) = match[keyPath: conditions][index].test else { continue }
                resolver.resolve(&text)
                match[keyPath: conditions][index].test = .secret(text)
            }
        }
        if let edits = resolver.resolved(behavior.requestHeaders) { return behavior.requestHeaders = edits }
        // Without the header, the backend might act on the client's own credentials, so the request is not sent at all.
        (action, filesFirst) = (.respond(FixedRouteResponse(status: 503)), nil)
        (behavior.requestHeaders, behavior.mirror, behavior.cache) = (.none, nil, nil)
        behavior.buffering = RouteBehavior.none.buffering
    }
}

extension HeaderEdits {
    var refersToSecrets: Bool { lines.contains { !$0.value.secretNames.isEmpty } }
}
