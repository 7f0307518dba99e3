import HTTP
import Model
import Posix
import TLS

extension Schema where Value == GatewayConfiguration {
    /// Finds conditions and placeholders that expect a header to have a value that it cannot have. A condition is
    /// unsafe if clients can forge its value, or if it keeps an access rule from ever applying.
    var checkingReplacedHeaders: Schema {
        Schema(shape, write: write) { node, reader in
            guard let gateway = read(node, &reader) else { return nil }
            // A placeholder that many routes inherit gets one warning.
            var placeholders: Set<String> = []
            for (index, (route, source)) in zip(gateway.routes, node["routes"]?.listElements ?? []).enumerated() {
                func report(_ subject: String, _ finding: Finding, at value: JSON5Value, isUnsafe: Bool = false) {
                    let message: String = "\(subject) \(finding.message)"
                    reader.inside(key: "routes") { reader in
                        reader.inside(index: index) { reader in
                            guard isUnsafe else { return reader.warn(at: value.offset, message, finding.hint) }
                            reader.report(as: .unsafeSetting, at: value.offset, message, finding.hint)
                        }
                    }
                }
                for condition in route.match.headers {
                    let subject: String = "the condition on \(condition.name)"
                    let value: JSON5Value = source["match"]?["headers"]?[condition.name] ?? source
                    if let finding = gateway.missingValue(of: condition.name, on: route) {
                        report(subject, finding, at: value, isUnsafe: route.action.refusesAllRequests)
                    } else if let finding = gateway.forgedValue(in: condition) {
                        report(subject, finding, at: value, isUnsafe: true)
                    } else if let finding = gateway.replacedValue(in: condition) {
                        report(subject, finding, at: value)
                    }
                }
                for name in route.captures.filter({ $0.source == .header }).map(\.name).sorted() {
                    guard let finding = gateway.missingValue(of: name, on: route), placeholders.insert(name).inserted
                    else { continue }
                    report("{header}[\(name)]", finding, at: source)
                }
            }
            return gateway
        }
    }
}

private typealias Finding = (message: String, hint: String)

extension GatewayConfiguration {
    fileprivate func missingValue(of name: String, on route: Route) -> Finding? {
        func finding(_ reason: String, _ hint: String) -> Finding { ("never sees a value, because \(reason)", hint) }
        if route.behavior.reservesForAuthentication(name, of: authProviders) {
            return finding(
                "only authentication sets that header, at a later step",
                "use consumers or {consumer}, or requestHeaders.keep if clients may choose the value")
        }
        if lacksKeep(for: name, in: route.behavior) {
            return finding(
                "a trusted proxy may relay that header from its clients",
                "add it to requestHeaders.keep if the proxy always sets or removes it")
        }
        switch KnownField.named(name) {
        case .proxyAsserted:
            if isRequestID(name) || !ProxyAssertedField.needsTrustedProxy(name) || trustsProxies(with: .xForwardedFor) {
                return nil
            }
            return finding(
                "only trusted proxies may send that header",
                "set clients.trustedProxies, with the default forwardedField")
        case .clientCertificateSubject:
            if listeners.contains(where: { $0.tls?.settings.clientCertificates != nil }) { return nil }
            return finding("no listener asks for client certificates", "set tls.clientCertificates on a listener")
        case .lookalike: return finding("the gateway removes that spelling", "write the name with hyphens")
        case .keepAlive, .proxyConnection, .http2Settings, .dropped:
            return finding("the gateway removes that header", "use another header")
        case .unknown, .host, .connection, .contentLength, .transferEncoding, .te, .trailer, .upgrade, .expect, .date,
            .forwardedFor, .forwardedProto, .forwardedHost, .forwarded, .maxForwards, .traceparent, .tracestate,
            .realIP:
            return nil
        }
    }

    fileprivate func forgedValue(in condition: RouteMatchConditions.Condition) -> Finding? {
        let list: KnownField = trustsProxies(with: .forwarded) ? .forwarded : .forwardedFor
        guard trustsProxies(), KnownField.named(condition.name) == list, condition.test != .present,
            condition.test != .absent
        else { return nil }
        return ("sees a list that clients of a trusted proxy can start with anything", "use match.clients")
    }

    fileprivate func replacedValue(in condition: RouteMatchConditions.Condition) -> Finding? {
        let (field, isID) = (KnownField.named(condition.name), isRequestID(condition.name))
        let alwaysSet: [KnownField] = [.realIP, .forwardedFor, .forwardedProto, .forwardedHost]
        if condition.test == .present || condition.test == .absent {
            guard isID || alwaysSet.contains(field) else { return nil }
            return ("always sees a value, because the gateway sets that header", "test the value, or use match.clients")
        }
        if trustsProxies() { return nil }
        if field == .forwardedProto, listeners.allSatisfy({ $0.tls == nil }) {
            return ("always sees \"http\"", "add the proxy that terminates TLS to clients.trustedProxies")
        }
        guard isID, tracing.requestID == .create else { return nil }
        return ("sees a random ID", "set tracing.requestId to \"keep\"")
    }

    /// Whether a route removes this header although a trusted proxy sends it.
    func lacksKeep(for name: String, in behavior: RouteBehavior) -> Bool {
        KnownField.named(name) == .proxyAsserted && ProxyAssertedField.needsKeep(name)
            && !behavior.requestHeaders.keeps(name) && !isRequestID(name)
            && trustsProxies(with: .xForwardedFor)
    }

    private func isRequestID(_ name: String) -> Bool {
        tracing.requestID != .off && name.lowercased() == tracing.requestIDField.lowercased()
    }
}

extension RouteAction {
    fileprivate var refusesAllRequests: Bool {
        if case .respond(let response) = self { response.status >= 400 } else { false }
    }
}
