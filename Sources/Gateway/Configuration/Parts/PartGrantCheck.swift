import HTTP
import Model
import Posix
import TLS

/// Reports everything in a part that its grant does not cover. Names are checked when they are resolved, and backends
/// from DNS and registrations when they arrive.
struct PartGrantCheck {
    /// The first segment of the paths that the gateway serves itself on every host.
    private static let gatewaySegment = ".gwnode"

    private let scope: PartScope
    private let grant: PartGrant
    private let areas: [RouteArea]
    private let file: JSON5Value

    /// Returns nil for a part without a grant.
    init?(_ scope: PartScope, file: JSON5Value) {
        guard let grant = scope.grant else { return nil }
        self.scope = scope
        self.grant = grant
        self.file = file
        areas = grant.areas
    }

    private struct Violation {
        /// The key of the offending value in the route or upstream.
        var key: String
        var message: String
        var hint: String
    }

    func report(_ part: GatewayConfiguration, to reader: inout SchemaReadingContext) {
        let unnamed = part.upstreams.filter { $0.name.contains(":") }
        let upstreamsByAddress = Dictionary(unnamed.map { ($0.name, $0) }) { first, _ in first }
        report("routes", part.routes, to: &reader) { route in
            violations(of: route)
                + route.upstreamsAndMirror.compactMap { upstreamsByAddress[$0] }.flatMap { upstream in
                    let key =
                        !route.upstreams.contains(upstream.name)
                        ? "mirror" : route.upstreams.count > 1 ? "split" : "upstream"
                    return backendViolations(of: upstream, at: key)
                }
        }
        report("upstreams", part.upstreams, to: &reader, violations(of:))
        for secret in reader.secretReferences where !grant.secrets.contains(secret.name) {
            reader.report(
                at: secret.offset, "the secret \(quoted(secret.name)) is not granted to this part",
                "have it added to parts[].secrets in the main file")
        }
    }

    private func report<Element>(
        _ list: String, _ elements: [Element], to reader: inout SchemaReadingContext, _ check: (Element) -> [Violation]
    ) {
        reader.inside(key: list) { reader in
            for (index, (element, node)) in zip(elements, file[list]?.listElements ?? []).enumerated() {
                for violation in check(element) {
                    reader.inside(index: index) { reader in
                        reader.inside(key: violation.key) {
                            $0.report(at: (node[violation.key] ?? node).offset, violation.message, violation.hint)
                        }
                    }
                }
            }
        }
    }

    private func violations(of route: Route) -> [Violation] {
        var found: [Violation] = []
        for host in route.hosts {
            for path in route.paths where found.isEmpty { found = violation(host, path).map { [$0] } ?? [] }
        }
        if route.everyHost { found.append(refusal("everyHost", "route every host")) }
        if route.files != nil { found.append(refusal("files", "serve files")) }
        return found
    }

    private func violation(_ host: HostPattern, _ path: String) -> Violation? {
        let area = RouteArea(host, path)
        let covering = areas.filter { $0.contains(area) }
        if covering.isEmpty {
            let hasHost = areas.contains { $0.host.covers(host) }
            return Violation(
                key: hasHost ? "path" : "host",
                message:
                    "\(hasHost || host != .any ? area.description : "a route without a host") is not granted to this part",
                hint:
                    "stay within \(areas.prefix(8).map(\.description).joined(separator: ", ")), or have the grant extended"
            )
        }
        if area.segments.first == Self.gatewaySegment {
            return Violation(
                key: "path", message: "the gateway serves /\(Self.gatewaySegment) itself", hint: "use another path")
        }
        let nested = scope.reserved.filter { other in covering.allSatisfy { other.isNested(in: $0) } }
        if let other = nested.first(where: area.canShadow) {
            return Violation(
                key: host == other.host ? "path" : "host", message: "\(other) belongs to another file",
                hint: "remove the route, or have the grants changed")
        }
        // A backend could read such a path as one in the other area, whose requests would then be refused.
        let isAmbiguous = area.segments.compactMap(\.self).joined().contains { $0 == ";" || $0 == "%" }
        guard isAmbiguous, let other = nested.first(where: { $0.host.covers(host) }) else { return nil }
        return Violation(
            key: "path", message: "a path with `;` or `%` could be read as \(other), which belongs to another file",
            hint: "use a parameter for that segment")
    }

    private func violations(of upstream: Upstream) -> [Violation] {
        var found = backendViolations(of: upstream, at: "backends")
        for (key, tls) in upstream.tlsSettings where tls.authority != nil || tls.certificate != nil {
            found.append(refusal(String(key.prefix { $0 != "." }), "read files"))
        }
        for namespace in Set(upstream.kubernetes.map(\.service.namespace)).subtracting(grant.namespaces).sorted() {
            found.append(
                Violation(
                    key: "backends", message: "the namespace \(namespace) is not granted to this part",
                    hint: "have it added to parts[].namespaces in the main file"))
        }
        if upstream.scaling != nil { found.append(refusal("scaling", "run the nodes' scaling hook")) }
        return found
    }

    private func backendViolations(of upstream: Upstream, at key: String) -> [Violation] {
        let networks = grant.backends.prefix(8).map(\.description).joined(separator: ", ")
        let request = "have its network added to parts[].backends in the main file"
        let hint = networks.isEmpty ? request : "use an address in \(networks), or \(request)"
        let outside =
            upstream.backends.map(\.address).filter { !$0.isUnix && !upstream.permits($0) }.map(\.description)
            + (networks.isEmpty ? upstream.discoveredEntries : [])
        return outside.map { Violation(key: key, message: "\($0) is not granted to this part", hint: hint) }
            + (upstream.backends.contains(where: \.address.isUnix) ? [refusal(key, "use Unix sockets")] : [])
    }

    private func refusal(_ key: String, _ action: String) -> Violation {
        Violation(key: key, message: "a part with a grant cannot \(action)", hint: "configure this in the main file")
    }
}
