import HTTP
import Model
import Posix

/// Something in a part that its grant does not cover. A new part is refused for it, and a stored one is served without it.
package struct GrantViolation: Hashable, Sendable, CustomStringConvertible {
    enum RouteRemedy: Sendable {
        case confine, dropMirror, disable
    }

    enum UpstreamRemedy: Sendable {
        case dropBackends, resetHealthCheck, dropScaling, disable
    }

    /// The action that makes the violation harmless. An index counts within the part.
    enum Remedy: Hashable, Sendable {
        case route(Int, RouteRemedy)
        case upstream(Int, UpstreamRemedy)
        /// Each route that uses the policy is judged by itself.
        case routesOfPolicy

        /// A key without a narrower remedy disables its route or upstream. Returns nil if the whole part is unusable.
        init?(list: String, index: Int, key: String) {
            switch (list, key) {
            case ("routes", "host"), ("routes", "path"): self = .route(index, .confine)
            case ("routes", "mirror"): self = .route(index, .dropMirror)
            case ("routes", _): self = .route(index, .disable)
            case ("upstreams", "backends"): self = .upstream(index, .dropBackends)
            case ("upstreams", "health"): self = .upstream(index, .resetHealthCheck)
            case ("upstreams", "scaling"): self = .upstream(index, .dropScaling)
            case ("upstreams", _): self = .upstream(index, .disable)
            case ("policies", _): self = .routesOfPolicy
            case _: return nil
            }
        }
    }

    package let path: String
    package let message: String
    let remedy: Remedy

    package var description: String { "\(path): \(message)" }

    package var effect: String {
        switch remedy {
        case .route(_, .confine): "the route gets no requests outside the grant"
        case .route(_, .dropMirror): "the route's requests are not mirrored"
        case .route(_, .disable): "the route responds with 503"
        case .upstream(_, .dropBackends): "these backends are not used"
        case .upstream(_, .resetHealthCheck): "the upstream's backends get TCP checks"
        case .upstream(_, .dropScaling): "the upstream is not scaled"
        case .upstream(_, .disable): "the upstream has no backends"
        case .routesOfPolicy: "no route gets this setting"
        }
    }

    package var affectsClients: Bool {
        switch remedy {
        case .route(_, .confine), .route(_, .disable), .upstream(_, .dropBackends), .upstream(_, .disable): true
        case .route(_, .dropMirror), .upstream(_, .resetHealthCheck), .upstream(_, .dropScaling), .routesOfPolicy: false
        }
    }
}

extension SchemaReadingContext {
    /// Reports that the value at the current key path exceeds the part's grant.
    mutating func reportViolation(at offset: Int, _ message: String, _ hint: @escaping @autoclosure () -> String) {
        guard let (list, index, key) = elementKey,
            let remedy = GrantViolation.Remedy(list: list, index: index, key: key),
            let count = part?.violations.count
        else { return report(at: offset, message, hint()) }
        let violation = GrantViolation(path: currentPath, message: message, remedy: remedy)
        part?.violations.append(violation)
        if count < Self.maximumProblems { report(as: .invalidUnlessStored, at: offset, message, hint()) }
    }

    /// Enforces what the key at the current key path declares. Values that need more than their own text are left to
    /// `PartGrantCheck` and to the resolution of names.
    mutating func checkPermission(of field: SchemaFieldShape, for node: JSON5Value) {
        guard !node.isInherited, let grant = part?.scope.grant else { return }
        switch field.parts {
        case .allowed: break
        case .within(let lists):
            guard lists.contains(.programs), let name = node.string, !grant.programs.contains(name) else { return }
            reportViolation(
                at: node.offset, "the program \(quoted(name)) is not granted to this part",
                "have it added to parts[].programs in the main file")
        case .refused:
            let isWithinRefusedKey =
                part?.violations.last.map { last in currentPath.hasPrefix(last.path + ".") } ?? false
            let staysOff = node.content == .boolean(false) && field.defaultText == "false"
            if isWithinRefusedKey || staysOff { return }
            reportViolation(
                at: node.offset, "a part with a grant cannot use \(field.key)", "configure this in the main file")
        }
    }

    mutating func checkGrant(ofSecret name: String, at offset: Int) {
        guard part?.scope.grant?.secrets.contains(name) == false else { return }
        reportViolation(
            at: offset, "the secret \(quoted(name)) is not granted to this part",
            "have it added to parts[].secrets in the main file")
    }
}
